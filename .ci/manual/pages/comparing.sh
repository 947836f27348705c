# shellcheck shell=bash
start_cluster counter
add 5
block 'raftctl compare'
prints 'the same state'
block 'raftctl resync'
prints 'Node 3 has restored'
compgen -G 'data-3/snapshots/before-resync-*.snap' >/dev/null
total_is 5
