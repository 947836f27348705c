# shellcheck shell=bash
start_cluster counter
add 5
block 'backup counter.backup'
block 'raftctl verify'
block 'backup - | gzip'
soon says '^600$' stat -c %a counter.backup.gz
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

for id in 1 2 3; do stop_node "$id" KILL; done
rm -r data-? secret archive
start_cluster tenants node
tenants=127.0.0.1:8001/tenants
curl -fsS -X POST "$tenants"/shop-{17,18}'/mails?add=5' >/dev/null
block 'backup monday'
for id in 17 18; do raftctl delete --group "tenant/shop-$id" --yes >/dev/null; done
block 'restore monday'
soon says 'mails\W+5' curl -fsS "$tenants/shop-18"
healthy 1 2 3
curl -fsS -X POST "$tenants/shop-17/mails?add=1" >/dev/null
block --replace
soon says 'mails\W+5' curl -fsS "$tenants/shop-17"
