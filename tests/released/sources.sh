# shellcheck shell=bash
# Puts the sources of a released commit into the target folder. The scripts beside this file source it.

# The commits of releases 0.1.0 to 0.7.0.
releases=(
  d4fb9b8b72524dc2f096ef4ac6947dddb8c292eb
  41bd29eab9866710cd12550c57563f9f809c7c2c
  806c929ffaad26c6cb86928ec76f85aeade956c2
  2abe80a0ae12c16c2318237c90304c5e4953c6e8
  b74ac40b6ec09783a977791cd0d6fb298cc3e7c9
  a6c79b3f8b6f9a29b8e2c89ade3f183ccc2c5752
  685f72f43785e6d1a7864eb41bc31a35544e9c30
)

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}
mkdir -p "$target"
target=$(cd "$target" && pwd)

# Prints the directory with the sources of a commit.
unpack() {
  local git=(git -C "$root" -c 'safe.directory=*') commit dir
  # A clone without the whole history may still be able to ask for one commit.
  "${git[@]}" cat-file -e "$1^{commit}" 2>/dev/null \
    || "${git[@]}" fetch --quiet --depth 1 origin "$1" >&2 || {
    echo "commit $1, which was released, is not in this clone, and origin does not give it: clone with the history" >&2
    return 1
  }
  commit=$("${git[@]}" rev-parse --short=12 "$1^{commit}")
  dir=$target/released/$commit
  if [ ! -e "$dir" ]; then
    rm -rf "$dir.part"
    mkdir -p "$dir.part"
    "${git[@]}" archive "$commit" | tar -xm -C "$dir.part" || return 1
    mv "$dir.part/Cargo.toml" "$dir.part/released.toml"
    mv "$dir.part/Cargo.lock" "$dir.part/released.lock"
    mv "$dir.part" "$dir"
  fi
  echo "$dir"
}

# Whether the sources in a directory are a workspace with the package `tests`, as they are from release 0.4.0 on.
is_workspace() { [ -e "$1/tests/Cargo.toml" ]; }

# Prints the directory with the sources of a commit, and writes a manifest without targets there. It is that of
# release 0.3.0 for all releases up to that one, so that they share one build of their dependencies. A later release
# keeps its workspace, whose package `tests` selects the features, so it shares that build with today's tests.
# The version carries a label: without it, Cargo would take the results of one directory for those of the other.
sources() {
  local dir from
  dir=$(unpack "$1") || return 1
  from=$dir
  is_workspace "$dir" || from=$(unpack "${releases[2]}") || return 1
  awk -v label="+$(basename "$dir")" -v root="$root" '
    /^protobuf-build = / { $0 = "protobuf-build = { path = \"" root "/protobuf-build\" }" }
    /^\[/ { package = $0 ~ /package]$/; skipped = /^\[\[/ }
    package && /^version = / { sub(/"$/, label "\"") }
    /^debug = / { $0 = "debug = false" }
    !skipped && !/^raftline = /
    $0 == "[package]" { print "autoexamples = false" }' "$from/released.toml" >"$dir/Cargo.toml"
  is_workspace "$dir" || echo '[workspace]' >>"$dir/Cargo.toml"
  [ -e "$dir/Cargo.lock" ] || cp "$from/released.lock" "$dir/Cargo.lock"
  echo "$dir"
}

# Runs Cargo with each feature that has public items: cargo_in DIRECTORY COMMAND..
cargo_in() {
  local options=(--manifest-path "$1/Cargo.toml" --target-dir "$target")
  is_workspace "$1" || options+=(--all-features)
  cargo "${@:2}" "${options[@]}"
}

# Describes the interface of the package in a directory. rustdoc does that for its own nightly builds only, unless
# it is told to. Cargo does not hear of it, and so builds no dependency again.
describe() {
  RUSTDOC=$root/tests/released/rustdoc-json cargo_in "$1" doc --no-deps --lib >&2
  mv "$target/doc/raftline.json" "$2"
}

# Adds a test or an example to the manifest in a directory: add_target KIND NAME FILE DIRECTORY
add_target() {
  printf '\n[[%s]]\nname = "%s"\npath = "%s"\n' "$1" "$2" "$3" >>"$4/Cargo.toml"
}

# Prints an archive of the files below a directory. Its bytes depend only on their names and contents.
pack() {
  find "$1" -type f -printf '%P\n' | LC_ALL=C sort |
    tar -c -C "$1" --format=gnu --hard-dereference --mtime=@0 --mode=644 --owner=0 --group=0 --numeric-owner -T - |
    gzip -9n
}
