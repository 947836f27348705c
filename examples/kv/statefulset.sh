#!/usr/bin/env bash
# A Kubernetes StatefulSet, simulated on one machine: every pod is a network namespace with a host name, a
# volume, and a new address at every start. A DNS server follows the pods with a delay. The flags
# and variables are those of the manifest. A client writes all the time; after every step each acknowledged
# write is read back from every node.
#
#   examples/kv/statefulset.sh [--short] [PROGRAM [RAFTCTL]]      cargo builds those that are not given
#
# PROGRAM is the example kv, which runs as in kubernetes/kv.yaml, or the example production, which runs as in
# its counter.yaml. With --short, pods stop without a delay, and the cluster is not scaled.
# It follows docs/kubernetes.md. It needs Linux, root, dnsmasq, jq and openssl.
set -euo pipefail
cd "$(dirname "$0")/../.."

short=
if [[ ${1-} == --short ]]; then
  short=$1
  shift
fi
(($# >= 2)) || cargo build --locked -p raftline --features cli --example kv --bin raftctl
kv=${1:-${CARGO_TARGET_DIR:-target}/debug/examples/kv}
raftctl=${2:-${CARGO_TARGET_DIR:-target}/debug/raftctl}
# A network, mounts and a process tree of its own: other runs do not see it, and nothing of it is left.
if [[ -z ${STATEFULSET_ALONE-} ]]; then
  export STATEFULSET_ALONE=1
  exec unshare --net --mount --pid --fork --kill-child --mount-proc examples/kv/statefulset.sh \
    ${short:+"$short"} "$kv" "$raftctl"
fi

# shellcheck source=examples/kv/cluster.sh
source examples/kv/cluster.sh

app=kv manifest=examples/kv/kubernetes/kv.yaml
if [[ $kv == */production ]]; then
  app=counter manifest=examples/production/counter.yaml
  # shellcheck source=examples/production/writes.sh
  source examples/production/writes.sh
fi

NET=10.42.0
LONGEST_PAUSE=5 # seconds without a write in a rolling restart
LENGTH=5000     # lines of the text that clients write all the time during one
CLIENTS=8

declare -A addr=()     # node id -> the address of its pod, now or last
free=("$NET".{10..30}) # addresses; the first one is the next to be used
more=()                # further flags; --peer replaces the peers of the manifest, and --tls-cert its secret

# -- the network and its DNS server -----------------------------------------------------------------

set_up_network() {
  mkdir -p /run/netns "$dir/etc"
  mount -t tmpfs pods /run/netns
  ip link set lo up
  # Without an address of its own, a bridge changes it with its ports, and the pods lose the DNS for seconds.
  ip link add pods address 02:42:00:00:00:01 type bridge
  ip addr add "$NET.1/24" dev pods
  ip link set pods up

  local domain=default.svc.cluster.local
  printf 'nameserver %s.1\nsearch %s\noptions ndots:5\n' "$NET" "$domain" >"$dir/resolv.conf"
  printf 'hosts: dns\n' >"$dir/nsswitch.conf"
  for file in resolv.conf nsswitch.conf; do mount --bind "$dir/$file" "/etc/$file"; done
  : >"$dir/names"
  dnsmasq --keep-in-foreground --conf-file=/dev/null --user=root --pid-file="$dir/dnsmasq.pid" \
    --listen-address="$NET.1" --bind-interfaces --no-resolv --no-hosts --addn-hosts="$dir/names" \
    --srv-host="_raft._tcp.$app.$domain,$app-"{0,1,2,3}".$app.$domain,5000" \
    --local=/cluster.local/ --local-ttl=1 2>"$dir/dnsmasq.log" &
  pid[dns]=$!
  soon 'the DNS server runs' test -s "$dir/dnsmasq.pid"
}

make_certificate() {
  local names
  names=$(printf '%s,' "$app-"{0..4}".$app"{,.default.svc.cluster.local} "$app")
  examples/kv/certificates.sh "$dir/tls" "${names%,}" >/dev/null
}

# name_pods ID..: these names point to where the pods are now; the others are as they were.
name_pods() {
  for id in "$@"; do
    sed -i "/ $app-$((id - 1))\./d" "$dir/names"
    echo "${addr[$id]}" {"$app-$((id - 1)).",}"$app.default.svc.cluster.local" >>"$dir/names"
  done
  kill -HUP "${pid[dns]}"
}

# -- pods -------------------------------------------------------------------------------------------

at() { echo "http://$app-$(($1 - 1)).$app:8000"; }

# take_address ID: the one that no pod has had for the longest time.
take_address() {
  addr[$1]=${free[0]}
  free=("${free[@]:1}")
}

# flags ID: those of the manifest, with the volumes of this pod.
flags() {
  local replaced='' volume=$dir/data-$app-$(($1 - 1))
  if [[ ${more[*]} == *--peer* ]]; then replaced+='/^--peer/d;'; fi
  if [[ ${more[*]} == *--tls-cert* ]]; then replaced+='/^--secret-file/d;'; fi
  sed -nE 's/^ *- (--.*)/\1/p' "$manifest" | sed "s|=/data|=$volume|; s|=/etc/$app|=$dir/etc|; $replaced"
}

# Sets variables to those of the manifest, as NAME=VALUE.
read_variables() {
  mapfile -t variables < <(sed -nE 's/^ *- \{name: (.*), value: "(.*)"\}/\1=\2/p' "$manifest" | sed "s|=/etc/$app|=$dir/etc|")
  if [[ -n $short ]]; then variables+=(RAFTLINE_NODE_STOP_DELAY=0s); fi
}

# run_pods ID..: new pods, with the volumes that are there; all start at the same time.
run_pods() {
  local id pod args
  for id in "$@"; do
    pod=$app-$((id - 1))
    take_address "$id"
    ip netns add "$pod"
    # The MAC address is derived from the IP address, so that no ARP cache is stale.
    ip link add "$pod" type veth peer name eth0 address "02:42:00:00:00:${addr[$id]##*.}" netns "$pod"
    ip link set "$pod" master pods up
    ip -n "$pod" addr add "${addr[$id]}/24" dev eth0
    ip -n "$pod" link set eth0 up
    ip -n "$pod" link set lo up
    mkdir -p "$dir/data-$pod/lost+found"
    mapfile -t args < <(flags "$id")
    # shellcheck disable=SC2016 # the inner shell has these
    ip netns exec "$pod" unshare --uts sh -c 'echo "$0" >/proc/sys/kernel/hostname; exec "$@"' \
      "$pod" env "${variables[@]}" "$kv" "${args[@]}" "${more[@]}" >>"$dir/node-$id.log" 2>&1 </dev/null &
    pid[$id]=$!
  done
}

# start_pods ID..: their names follow when they answer.
start_pods() {
  run_pods "$@"
  for id in "$@"; do
    soon "$app-$((id - 1)) answers at ${addr[$id]}, ready or not" answers_at "${addr[$id]}"
    name_pods "$id"
  done
}

# health_says ID TEXT
health_says() { curl -sS --max-time 1 "http://${addr[$1]}:9000/health" 2>"$dir/answer" | grep -qF "$2"; }

is_misled() { health_says "$1" 'another node is at this address'; }

answers_at() { curl -sS --fail --max-time 1 -o /dev/null "http://$1:9000/status" 2>"$dir/answer"; }

# The network of a pod ends with its process.
clear_away() {
  # The kernel deletes a namespace some time later, and the interface with it.
  ip link del "$app-$(($1 - 1))"
  ip netns del "$app-$(($1 - 1))"
  free+=("${addr[$1]}")
}

stop_pod() {
  shut_down "$1"
  check "$app-$(($1 - 1)) ends as it should" test "$ended" -eq 0
  clear_away "$1"
}

lose_volume() { rm -r "$dir/data-$app-$(($1 - 1))"; }

# ops ID PATH: prints the answer of the port for probes; fails unless it is a success.
ops() { curl -sS --fail --max-time 10 "http://${addr[$1]}:9000$2" 2>"$dir/answer"; }

ready() { ops "$1" /ready >/dev/null; }

# These two replace those of cluster.sh, which need the route /members.
all_see() {
  local id filter='select(.leader_id > 0) | .members[] | select(.role == "voter") | .id'
  for id in "${@:2}"; do [[ $(ops "$id" /status | jq "$filter" | xargs) == "$1" ]] || return 1; done
}

data_dir_of() { ops "$1" /status | jq ".members[] | select(.id == $2) | .incarnation"; }

# What `kubectl exec POD -- raftctl` does, in the first pod.
ctl() { ip netns exec "$app-0" env "${variables[@]}" "$raftctl" "$@"; }

# reached_by ID OTHER..: these have a connection to the node's new address.
reached_by() {
  local at=${addr[$1]}
  shift
  for id in "$@"; do
    [[ -n $(ip netns exec "$app-$((id - 1))" ss -Htn state established dst "$at" dport = :5000) ]] || return 1
  done
}

# The longest time between two acknowledged writes, in milliseconds.
longest_pause() {
  awk 'last && $1 - last > max { max = $1 - last } { last = $1 } END { printf "%d", max * 1000 }' "$dir/times"
}

# Writes a text again and again.
load_on() {
  seq -f 'line %.0f' "$LENGTH" >"$dir/text"
  while [[ ! -e $dir/load-stops ]]; do
    "$kv" load "$dir/text" --clients "$CLIENTS" --node=kv-{0,1,2}.kv:8000 >>"$dir/load.log" 2>&1 || return
  done
}

stop_load() {
  : >"$dir/load-stops"
  wait "$1"
}

# -- the life of a StatefulSet ----------------------------------------------------------------------

# found_through SEED: a cluster of its own, which is gone afterwards.
found_through() {
  step "four pods know nothing but $1"
  local id
  more=(--peer="$1" --bootstrap-expect=3)
  # Unlike the secret, a certificate must fit each of the names.
  more+=(--tls-cert="$dir/tls/$app-0.$app.pem" --tls-key="$dir/tls/$app-0.$app.key" --tls-ca="$dir/tls/ca.pem")
  start_pods 1 2 4
  soon 'three of them do not create a cluster without node 3' health_says 1 'waiting for node 3'
  start_pods 3
  soon 'the first three create one, and the fourth joins' all_see '1 2 3 4' 1 2 3 4
  for id in 1 2 3 4; do
    crash "$id"
    clear_away "$id"
    lose_volume "$id"
  done
  more=()
  : >"$dir/names"
  kill -HUP "${pid[dns]}"
}

first_start() {
  step 'three pods start in parallel'
  start_pods 1 2 3
  soon 'they create one cluster' all_see '1 2 3' 1 2 3
  writes_through 1 2 3
  start_writer
  verify first 1 2 3
}

needs_the_secret() {
  step 'administration needs the secret'
  local url
  for url in "${addr[1]}":{8000,9000}/{backup,members/remove,leave,compare}; do
    check "$url does not exist" exits 22 404 curl -sS --fail "$url"
  done
  check 'raftctl is refused without it' exits 1 TLS "$raftctl" --at "${addr[1]}:5000" members
  soon 'raftctl works in a pod' exits 0 HEALTHY ctl status
}

back_up_and_restore() {
  step 'a backup and a restore, through raftctl in a pod'
  stop_writer
  ctl backup - >"$dir/backup"
  check 'the backup is complete' "$raftctl" verify "$dir/backup"
  check 'it is restored' ctl restore - --yes <"$dir/backup"
  verify restored 1 2 3
}

rolling_restart() {
  step 'a rolling restart; every pod gets a new address'
  local id others pause load
  if [[ $app == kv ]]; then
    load_on &
    load=$!
  fi
  : >"$dir/times"
  for id in 3 2 1; do
    mapfile -t others < <(printf '%s\n' 1 2 3 | grep -v "$id")
    # A Service drops a pod as soon as it is terminating.
    writes_through "${others[@]}"
    stop_pod "$id"
    start_pods "$id"
    soon "$app-$((id - 1)) is ready" ready "$id"
    writes_through 1 2 3
    # In a cluster, minReadySeconds gives them the time.
    soon 'the others have found it' reached_by "$id" "${others[@]}"
  done
  pause=$(longest_pause)
  check "the longest time without a write is $pause ms" test "$pause" -lt $((LONGEST_PAUSE * 1000))
  verify rolled 1 2 3
  [[ $app == kv ]] || return 0
  check 'the load ends without an error' stop_load "$load"
  check 'each node has every line of it' \
    exits 0 "$LENGTH lines intact" "$kv" verify "$dir/text" --node=kv-{0,1,2}.kv:8000
}

swap_addresses() {
  step 'all pods end at once; each comes back at the address of another'
  local id
  for id in 1 2 3; do crash "$id"; done
  for id in 1 2 3; do clear_away "$id"; done
  free=("${addr[2]}" "${addr[3]}" "${addr[1]}" "${free[@]:0:${#free[@]}-3}")
  run_pods 1 2 3
  for id in 1 2 3; do soon "$app-$((id - 1)) finds another pod under an old name" is_misled "$id"; done
  name_pods 1 2 3
  for id in 1 2 3; do soon "$app-$((id - 1)) is ready" ready "$id"; done
  verify moved 1 2 3
}

scale_up() {
  step "from 3 to 5 ${more[*]}"
  start_pods 4 5
  soon 'the new pods join automatically, and vote' all_see '1 2 3 4 5' 1 2 3 4 5
  writes_through 1 2 3 4 5
  verify "$1" 1 2 3 4 5
}

scale_down() {
  step 'from 5 to 3'
  writes_through 1 2 3
  for id in 5 4; do
    soon "node $id is removed" ctl remove "$id" --yes
    ends "$id"
    check "$app-$((id - 1)) ends, and its code says why" test "$ended" -eq 3
    clear_away "$id"
  done
  soon 'three voters are left' all_see '1 2 3' 1 2 3
  verify fewer 1 2 3
}

refuse_old_volumes() {
  step 'from 3 to 5, with the volumes of removed nodes'
  run_pods 4 5
  for id in 4 5; do
    ends "$id"
    check "$app-$((id - 1)) ends with the same code" test "$ended" -eq 3
    clear_away "$id"
  done
}

replace_volume() {
  step 'the first pod loses its volume'
  local before
  before=$(data_dir_of 2 1)
  writes_through 2 3 4 5
  crash 1
  clear_away 1
  lose_volume 1
  start_pods 1
  readmitted() { [[ $(data_dir_of 2 1) != "$before" ]] && all_see '1 2 3 4 5' 1 2 3 4 5; }
  soon 'it comes back with an empty one, and votes' readmitted
  writes_through 1 2 3 4 5
  verify replaced 1 2 3 4 5
}

step 'a network for the pods'
set_up_network
make_certificate
"$raftctl" secret --out "$dir/etc/secret"
read_variables
found_through "$app:5000"
found_through "srv:_raft._tcp.$app"
first_start
needs_the_secret
swap_addresses
rolling_restart
if [[ -z $short ]]; then
  scale_up five
  scale_down
  refuse_old_volumes
  more=(--rejoin)
  scale_up again
  replace_volume
fi
back_up_and_restore

step 'done'
printf '%d passed, 0 failed\n' "$passed"
