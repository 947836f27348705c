# shellcheck shell=bash
# Puts the sources of a released commit into the target folder. The scripts beside this file source it.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}
mkdir -p "$target"
target=$(cd "$target" && pwd)

# Prints the directory with the sources of a commit.
sources() {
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
    mv "$dir.part" "$dir"
  fi
  manifest "$commit" "$dir"
  echo "$dir"
}

# Writes today's manifest into a directory, so that the dependencies need no second build. The version carries a
# label: without it, Cargo would take the results of one directory for those of the other.
manifest() {
  awk -v label="+$1" -v root="$root" '
    /^protobuf-build = / { $0 = "protobuf-build = { path = \"" root "/protobuf-build\" }" }
    /^\[/ { package = $0 == "[package]"; target = /^\[\[/ }
    package && /^version = / { sub(/"$/, label "\"") }
    !target' "$root/Cargo.toml" >"$2/Cargo.toml"
  awk -v label="+$1" '
    own && /^version = / { sub(/"$/, label "\"") }
    { own = $0 == "name = \"raftline\""; print }' "$root/Cargo.lock" >"$2/Cargo.lock"
}

# Describes the interface of the package in a directory. rustdoc does that for its own nightly builds only, unless
# it is told to. Cargo does not hear of it, and so builds no dependency again.
describe() {
  RUSTDOC=$root/tests/released/rustdoc-json cargo rustdoc --locked --lib --all-features \
    --manifest-path "$1/Cargo.toml" --target-dir "$target" >&2
  mv "$target/doc/raftline.json" "$2"
}

# Adds a test or an example to the manifest in a directory: add_target KIND NAME FILE DIRECTORY
add_target() {
  printf '\n[[%s]]\nname = "%s"\npath = "%s"\n' "$1" "$2" "$3" >>"$4/Cargo.toml"
}
