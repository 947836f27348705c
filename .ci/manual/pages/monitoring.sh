# shellcheck shell=bash
start_cluster
soon raftctl may-stop 3 --restart
block 'raftctl may-stop'
prints 'Node 3 may be restarted now, with its data.'
