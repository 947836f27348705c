# shellcheck shell=bash
start_cluster
raftctl transfer 1
stop_node 3 KILL
soon says 'not heard from node 3' raftctl status
block 'secret status' 3
prints 'AT RISK' 'not heard from node 3'
