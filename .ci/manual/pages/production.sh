# shellcheck shell=bash
skip 'cargo new' 'the step builds the same source as examples/production'
skip 'cargo build' 'the step builds the same source as examples/production'
skip 'docker build' 'it needs Docker; tests/it/deployments.rs checks the files'

mkdir -p target/release
ln -s "$(command -v counter)" target/release
listing production toml '127.0.0.1:500{id}' >counter.toml
block 'mkdir archive'
RAFTCTL_AT=127.0.0.1:5001 RAFTCTL_SECRET_FILE=secret healthy 1 2 3
block /add/5
# A new archive is a health problem until it has its first base backup.
first=(raftctl --at 127.0.0.1:5001 --secret-file secret)
soon says 'index [0-9]+ to' "${first[@]}" history
soon "${first[@]}" status
block 'raftctl status'
prints HEALTHY

block --rehearse
total_is 5
jobs -p | xargs kill
wait

# The machines of "Deploy" are loopback addresses, which have their names only in this mount namespace.
for id in 1 2 3; do echo "127.0.0.1$id counter-$id"; done >hosts
mount --bind hosts /etc/hosts
rm -r data-? archive/*
listing production toml advertise_addr |
  sed 's|0\.0\.0\.0|127.0.0.1{id}|; s|/var/lib/counter|data-{id}|; s|/etc/counter/||' >counter.toml
# Node 1 has the soft limit of open files of a container.
program=(env RAFTLINE_NODE_HTTP_MAX_CONNECTIONS=1000 prlimit --nofile=1024: "${program[@]}")
start_node 1
program=("${program[@]:4}")
for id in 2 3; do start_node "$id"; done
block RAFTCTL_AT=counter-1
soon raftctl status
soon grep 'serves the API.*max_connections: 1000' 1.log

# It stands in for ssh and systemd.
ssh() {
  local id=${1#counter-}
  [[ ${*:2} == "sudo systemctl restart counter@$id" ]] || fail "unexpected: ssh $*"
  stop_node "$id"
  start_node "$id"
  restarted+=$id
}
restarted=
block may-stop
[[ $restarted == 123 ]]
soon raftctl status
