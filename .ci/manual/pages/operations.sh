# shellcheck shell=bash
# voters ID..: waits until exactly these nodes vote, and the cluster is healthy.
voters() {
  local id
  for id; do soon curl -fsS "127.0.0.1:800$id/ready"; done
  soon says "^$*\$" voter_ids
  soon raftctl status
}
voter_ids() { raftctl members | awk '$3 == "voter" || $3 == "leader" { print $1 }' | xargs; }

skip 'cargo build' 'the step builds both programs'
block 'start_node()'
voters 1 2 3
block greeting
prints hello HEALTHY

block 'start_node 4'
voters 1 2 3 4
block 'raftctl demote'
voters 1 2 3 4
block 'mv data-3'
voters 1 2 3 4
block 'raftctl replace'
voters 1 2 3 5

block 'stop_node 5'
soon says 127.0.0.1:5015 raftctl members
voters 1 2 3 5
block set-address
block 'raftctl remove'
voters 1 2 3

block 'raftctl transfer'
block 'raftctl prefer'
soon says '^2 .* leader ' raftctl members
block snapshot
compgen -G 'data-3/snapshots/*.snap' >/dev/null
soon says '^hello$' curl -fsS 127.0.0.1:8003/kv/greeting
