# shellcheck shell=bash disable=SC2154 # examples/kv/cluster.sh sets dir.
# How examples/kv/statefulset.sh writes to the counter, and checks it. These functions replace those of cluster.sh.

# put NODE KEY: adds 1 under this idempotency key, and prints the HTTP status.
put() {
  echo "$2" >>"$dir/sent"
  curl -sS --connect-timeout 1 --max-time 10 -o /dev/null -w '%{http_code}' -X POST \
    -H "Idempotency-Key: $2" "$(at "$1")/add/1" 2>/dev/null || true
}

# holds_all NODE FILE: the total is at least the number of writes in the file, and at most that of the keys sent.
holds_all() {
  local total
  total=$(curl -sS --fail --retry 5 --max-time 10 "$(at "$1")/total") || return 1
  ((total >= $(wc -l <"$2") && total <= $(sort -u "$dir/sent" | wc -l)))
}
