# shellcheck shell=bash
configure_cluster counter
for id in 1 2; do start_node "$id"; done
soon says '2 of 3' curl -sS 127.0.0.1:9001/health
block /health
prints 127.0.0.1:5003
start_node 3
healthy 1 2 3
block 'raftctl --at'
