#!/usr/bin/env bash
# Makes a CA and a certificate for each name, to try TLS with. Needs openssl.
#
#   examples/kv/certificates.sh DIR kv-1 kv-2 10.0.0.3
#
# writes DIR/ca.pem, and DIR/kv-1.pem with DIR/kv-1.key, and so on. Called again, it uses the same CA. For
# real nodes, keep DIR/ca.key where no node can read it: any holder of a certificate of this CA may join.
# Names with commas between them share a certificate, which is named after the first: kv-1,kv-2,kv-3.
set -euo pipefail

[ $# -ge 2 ] || { sed -n '2,/^set/{s/^# \{0,1\}//p}' "$0" >&2; exit 2; }
dir=$1
shift
umask 077
mkdir -p "$dir"
cd "$dir"

curve=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
if [ ! -e ca.key ]; then
  openssl req -x509 "${curve[@]}" -keyout ca.key -out ca.pem -days 3650 -subj "/CN=raftline CA $(openssl rand -hex 4)" \
    -addext 'basicConstraints=critical,CA:TRUE' -addext 'keyUsage=critical,keyCertSign,cRLSign' 2>/dev/null
fi
for names in "$@"; do
  name=${names%%,*} made_for=
  IFS=, read -ra each_name <<<"$names"
  for each in "${each_name[@]}"; do
    case $each in
      *[!0-9A-Za-z.:*-]*) echo "$each is neither a host name nor an IP address" >&2; exit 2 ;;
      *:* | *[0-9].*[0-9].*[0-9].*[0-9]) kind=IP ;;
      *) kind=DNS ;;
    esac
    made_for+=${made_for:+,}$kind:$each
  done
  openssl req -new "${curve[@]}" -keyout "$name.key" -out "$name.csr" -subj "/CN=$name" 2>/dev/null
  openssl x509 -req -in "$name.csr" -CA ca.pem -CAkey ca.key -CAcreateserial -out "$name.pem" -days 365 \
    -extfile <(printf 'subjectAltName=%s\n' "$made_for") 2>/dev/null
  rm "$name.csr"
  echo "$dir/$name.pem"
done
