# shellcheck shell=bash
start_cluster counter
add 5
block snapshot
prints 'Node 2 has a snapshot'
compgen -G 'data-2/snapshots/*.snap' >/dev/null
