# shellcheck shell=bash
# Puts the sources of a released commit into the target folder. The scripts beside this file source it.

# The commit of the last release, 0.9.0.
# shellcheck disable=SC2034 # The scripts read it.
release=9b2cd9d3fdd4ef914b74a116aacb811b911e3f77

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

# Prints the directory with the sources of a commit, and writes a manifest without targets there. The package `tests`
# of that workspace selects the features, so the release shares the build of its dependencies with today's tests.
# The version carries a label: without it, Cargo would take the results of one directory for those of the other.
sources() {
  local dir
  dir=$(unpack "$1") || return 1
  awk -v label="+$(basename "$dir")" -v root="$root" '
    /^protobuf-build = / { $0 = "protobuf-build = { path = \"" root "/protobuf-build\" }" }
    /^\[/ { package = $0 ~ /package]$/; skipped = /^\[\[/ }
    package && /^version = / { sub(/"$/, label "\"") }
    !skipped && !/^raftline = /
    $0 == "[package]" { print "autoexamples = false" }' "$dir/released.toml" >"$dir/Cargo.toml"
  [ -e "$dir/Cargo.lock" ] || cp "$dir/released.lock" "$dir/Cargo.lock"
  echo "$dir"
}

# Runs Cargo in the workspace of a release: cargo_in DIRECTORY COMMAND..
cargo_in() { cargo "${@:2}" --manifest-path "$1/Cargo.toml" --target-dir "$target"; }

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
