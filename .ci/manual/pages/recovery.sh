# shellcheck shell=bash
start_cluster counter
for step in 5 7 30; do add "$step"; done
total_is 42
for id in 2 3; do stop_node "$id" KILL; done
rm -r data-2 data-3
soon says 'raftctl recover' raftctl status
block 'raftctl status' 3
prints UNAVAILABLE
stop_node 1

block 'raftctl inspect'
block 'raftctl entries'
prints 'key "order-1": 5'
block 'cp -a'
block 'raftctl survey' 3
prints 'recover from data-1'
block 'raftctl recover' 3
diff -r data-1 data-1.saved
block 'recover data-1 --yes'
start_node 1
total_is 42
for id in 2 3; do start_node "$id"; done
healthy 1 2 3

for id in 1 2 3; do stop_node "$id" KILL; done
block '--set 1='
for id in 1 2 3; do start_node "$id" --raft-addr '127.0.0.1:600{id}'; done
RAFTCTL_AT=127.0.0.1:6001 healthy 1 2 3
for id in 1 2 3; do stop_node "$id" KILL; done
block 'raftctl addresses'
for id in 1 2 3; do start_node "$id"; done
healthy 1 2 3
total_is 42
