# shellcheck shell=bash
start_cluster counter
block 'raftctl members'
prints 'PROTOCOL  PROGRAM  RELEASE' 'This is the view of the leader'
