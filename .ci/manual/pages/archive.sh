# shellcheck shell=bash
start_cluster
soon raftctl verify --rehearse
add 5
add 1000
soon says ' 1000$' raftctl history --around latest
block 'raftctl history'
block '--around latest'
block 'raftctl verify'
prints 'is intact'
block --rehearse
prints 'Nothing was replaced'
point=$(raftctl history --around latest | awk '$NF == 1000 { print $4 - 1 }')
export point
block 'restore --to'
prints undo@
total_is 5

add 2000
soon says ' 2000$' raftctl history --around latest
for id in 1 2 3; do stop_node "$id" KILL; done
rm -r data-?
for id in 1 2 3; do start_node "$id"; done
for id in 1 2 3; do soon says 'no call is served' curl -sS "127.0.0.1:900$id/ready"; done
block --foreign
prints 'Restored the state'
healthy 1 2 3
total_is 2005
