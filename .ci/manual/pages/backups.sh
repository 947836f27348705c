# shellcheck shell=bash
start_cluster counter
add 5
block 'backup counter.backup'
block 'raftctl verify'
block 'backup - | gzip'
soon says '^600$' stat -c %a counter-*.backup.gz
add 1
block 'restore counter.backup --yes'
total_is 5
add 1
block 'gzip -dc'
total_is 5

for id in 1 2 3; do stop_node "$id" KILL; done
rm -r data-?
block '--node 1'
for id in 1 2 3; do start_node "$id"; done
healthy 1 2 3
total_is 5
