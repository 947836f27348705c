# shellcheck shell=bash
configure_cluster counter
rm secret
block 'secret --out secret'
for id in 1 2 3; do start_node "$id"; done
healthy 1 2 3
block '--secret-file secret --at'
block '--client billing'

block '--out new.secret'
block 'until raftctl'
block 'cp new.secret'
soon says 'share no secret' raftctl --secret-file old.secret --at 127.0.0.1:5001 members
block '--secret-file old.secret' 1
prints 'share no secret'
healthy 1 2 3

ln -s "${root:?}" ../raftline
block certificates.sh
for id in 1 2 3; do stop_node "$id" KILL; done
sed -i /^tls/d counter.toml
listing tls toml tls.cert >>counter.toml
listing tls toml https_cert >>counter.toml
for id in 1 2 3; do start_node "$id"; done
for id in 1 2 3; do soon curl -fsS "127.0.0.1:900$id/ready"; done
block 'raftctl --cert'
block https://
says '^0$' curl -fsS --tls-max 1.2 --cacert certs/ca.pem https://127.0.0.1:8001/total
