# shellcheck shell=bash
# Runs the scenario of one page in an empty directory, and defines the functions that scenarios call.
set -eEuo pipefail
page=$1 work=$2
root=$(realpath "$(dirname "$0")/../..")
declare -A pid=() is_covered=()

exec 3>&1
fail() {
  tail -n 8 "$work"/home/*.log >&3 2>/dev/null || true
  echo "$page.md: $*" >&3
  exit 1
}
trap '[[ $- != *e* ]] || fail "a command has failed at ${BASH_SOURCE[0]##*/}:$LINENO: $BASH_COMMAND"' ERR

# extract PAGE FOLDER: writes each fenced block to a file, which is named after its line and its language.
extract() {
  mkdir -p "$2"
  awk -v folder="$2" '
    /^ *```/ && file { close(file); file = ""; next }
    /^ *```/ { indent = index($0, "`"); file = sprintf("%s/%04d.%s", folder, NR, substr($1, 4)); next }
    file { print substr($0, indent) >file }' "$root/docs/$1.md"
}

# listing PAGE LANGUAGE TEXT: prints the first such block of any page that contains the text.
listing() {
  local files
  extract "$1" "$work/listings/$1"
  files=$(grep -lF -- "$3" "$work/listings/$1"/*."$2") || fail "no $2 block of $1.md contains: $3"
  cat "${files%%$'\n'*}"
}

# Sets `current` to the first shell block that contains the text and is not covered yet.
take() {
  for current in "$work"/blocks/*.sh; do
    if [[ -z ${is_covered[$current]-} ]] && grep -qF -- "$1" "$current"; then
      is_covered[$current]=1
      return
    fi
  done
  fail "no remaining block contains: $1"
}

report() { echo "$page.md:$((10#$(basename "$current" .sh))) $*"; }

# block TEXT [CODE]: runs the block. Every command must succeed, and the variables and functions of the block remain.
# With a code, the block must be one command that exits with that code.
# shellcheck disable=SC1090 # The blocks come from the page.
block() {
  local code=0
  take "$1"
  report "$1"
  if (($# == 1)); then
    . "$current" >"$work/output" 2>&1
  else
    (($(grep -cv '\\$' "$current") == 1)) || fail 'a block that fails must be one command'
    . "$current" >"$work/output" 2>&1 || code=$?
    ((code == $2)) || fail "the exit code is $code instead of $2"
  fi
  [[ -z $VERBOSE ]] || awk '{ print "    " $0 }' "$work/output"
}

# skip TEXT REASON: the block cannot run here, so only its syntax is checked.
skip() {
  take "$1"
  bash -n "$current"
  report "is not run: $2"
}

# prints TEXT..: the last block has printed each text, and the page shows it too.
prints() {
  local text
  for text; do
    grep -qF -- "$text" "$work/output" || fail "the block has not printed: $text"
    grep -qF -- "$text" "$root/docs/$page.md" || fail "the page does not show: $text"
  done
}

# soon COMMAND..: waits until the command succeeds.
soon() {
  local deadline=$((SECONDS + 90))
  until "$@" >"$work/waited" 2>&1; do
    ((SECONDS < deadline)) || fail "timed out: $*: $(cat "$work/waited")"
    sleep 0.5
  done
}

# says PATTERN COMMAND..: the command prints a line that matches, whatever its exit code is.
says() {
  local output
  output=$("${@:2}" 2>&1) || true
  grep -qE -- "$1" <<<"$output" || { echo "expected $1 in: $output" && return 1; }
}

# The program of the nodes, with the flags that they share.
program=(counter --archive "$work/home/archive")

# start_node ID [FLAG..]
start_node() {
  "${program[@]}" --config counter.toml --id "$@" >>"$1.log" 2>&1 &
  pid[$1]=$!
}

# stop_node ID [SIGNAL]
stop_node() {
  kill -"${2:-TERM}" "${pid[$1]}"
  wait "${pid[$1]}" 2>/dev/null || true
}

# healthy ID..: waits until these nodes are ready, and the cluster has no problem.
healthy() {
  local id
  for id; do soon curl -sS --fail-with-body "127.0.0.1:900$id/ready"; done
  soon raftctl status
}

# configure_cluster [PROGRAM [FLAG..]]: prepares the nodes of "Run three nodes" in production.md, and points raftctl at them.
configure_cluster() {
  (($# == 0)) || program=("$@")
  listing production toml '127.0.0.1:500{id}' >counter.toml
  [[ ${program[*]} == *--archive* ]] || sed -i /^archive/d counter.toml
  raftctl secret --out secret >/dev/null
  mkdir archive
  export RAFTCTL_AT=127.0.0.1:5001,127.0.0.1:5002,127.0.0.1:5003 RAFTCTL_SECRET_FILE=secret
}

# start_cluster [PROGRAM [FLAG..]]
start_cluster() {
  local id
  configure_cluster "$@"
  for id in 1 2 3; do start_node "$id"; done
  healthy 1 2 3
}

# add STEP, total_is TOTAL: write and read the counter through node 1.
add() { curl -fsS -o /dev/null --retry 5 -H "Idempotency-Key: order-$((++orders))" -X POST "127.0.0.1:8001/add/$1"; }
total_is() { soon says "^$1\$" curl -fsS 127.0.0.1:8001/total; }
orders=0

ip link set lo up
# In memory, so that a disk which other steps keep busy causes no elections.
mount -t tmpfs tmpfs "$work/home"
cd "$work/home"
extract "$page" "$work/blocks"
# shellcheck disable=SC1090 # Each scenario is checked by itself.
[[ ! -e $root/.ci/manual/pages/$page.sh ]] || . "$root/.ci/manual/pages/$page.sh"

shopt -s nullglob
for current in "$work"/blocks/*.{sh,bash,shell,console,}; do
  [[ -n ${is_covered[$current]-} ]] || fail "pages/$page.sh neither runs nor skips the sh block: $(cat "$current")"
done
