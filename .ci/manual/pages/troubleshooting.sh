# shellcheck shell=bash
start_cluster
block snapshot
block 'raftctl resync 3'

raftctl transfer 1
stop_node 3 KILL
soon says 'not heard from node 3' raftctl status
block 'secret status' 3
prints 'AT RISK' 'not heard from node 3'

block 'raftctl add 4'
start_node 4
block 'raftctl replace 3 4'
healthy 1 2 4
