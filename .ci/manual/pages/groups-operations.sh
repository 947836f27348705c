# shellcheck shell=bash
shop=127.0.0.1:8001/tenants/shop-17
start_cluster tenants node
curl -fsS -X POST "$shop/mails?add=5" >/dev/null
# The pin keeps the group on the first three nodes.
soon raftctl transfer 1 --group tenant/shop-17
for id in 4 5; do start_node "$id"; done
healthy 1 2 3 4 5
block 'raftctl groups'
prints '1,2,3 pinned'
block 'raftctl plan'
block 'raftctl move'
block 'raftctl drain'
block 'raftctl undrain'

# Draining two of the five nodes puts the group on the other three.
for id in 2 3; do soon raftctl drain "$id"; done
soon raftctl transfer 1 --group tenant/shop-17
for id in 2 3; do soon raftctl undrain "$id"; done
soon raftctl transfer 1
healthy 1 2 3 4 5
for id in 4 5; do stop_node "$id" KILL; done
soon says shop-17 raftctl groups --unhealthy
block 'remove 4 --force'
soon says shop-17 raftctl recover-groups
block recover-groups 3
prints 'from the replica on node 1'
block 'recover-groups --yes'
soon says 'mails\W+5' curl -fsS "$shop"
healthy 1 2 3
block 'raftctl unpin'
# A kill during a move would leave entries that are not known to be committed.
soon says ' 1,2,3 ' raftctl groups
soon says 'Nothing moves now' raftctl plan

for id in 2 3; do stop_node "$id" KILL; done
soon says UNAVAILABLE raftctl status
block --survivors
stop_node 1 KILL
rm -r data-? secret archive
start_cluster tenants node
block 'restore rescue'
soon says 'mails\W+5' curl -fsS "$shop"
for id in 4 5; do start_node "$id"; done
healthy 1 2 3 4 5
block 'raftctl replicas'

for id in 1 2 3 4 5; do stop_node "$id" KILL; done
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
