# shellcheck shell=bash
# Starts seaweedfs on loopback behind s3_proxy.py, and has the functions that run three nodes with it.
# Source it from the root, with the paths of the tenants example and of raftctl in $1 and $2.

# shellcheck source=examples/common/checks.sh
. examples/common/checks.sh
tenants=$1 raftctl=$2

tools=$(realpath -m "${CARGO_TARGET_DIR:-target}/tools/seaweedfs")
PATH=$PATH:$tools/bin
if ! command -v weed >/dev/null; then
  command -v micromamba >/dev/null || { echo 'install seaweedfs or micromamba' >&2; exit 1; }
  micromamba create -qy -p "$tools" -c conda-forge seaweedfs
fi

reserve_ports
dir=$(mktemp -d) nodes=() url=s3://archive/some/prefix
trap '{ jobs -p | xargs -r kill -KILL; wait; } 2>/dev/null; rm -rf "$dir"' EXIT
unset "${!AWS_@}"
export AWS_ACCESS_KEY_ID=the-key-id AWS_SECRET_ACCESS_KEY=the-secret AWS_REGION=us-east-1
export AWS_ENDPOINT_URL=http://127.0.0.1:$((first_port + 28)) AWS_ALLOW_HTTP=true NO_PROXY=127.0.0.1 no_proxy=127.0.0.1

fail() { tail -n 15 "$dir"/*.log && echo "FAILED: $*" && exit 1; }

# Sets the faults of the proxy, which s3_proxy.py lists.
faults() { echo "$*" >"$dir/faults.new" && mv "$dir/faults.new" "$dir/faults"; }
faults none

eventually() {
  local deadline=$(($(clock) + ${patience:-90}))
  until "$@" >"$dir/last.log" 2>&1; do
    before "$deadline" || fail "$*"
    sleep 0.2
  done
}

ctl() { "$raftctl" --at "127.0.0.1:$((first_port + 1))" "$@"; }
says() { grep -- "$1" < <(ctl "${@:2}" 2>&1); }
http() { curl -fsS --max-time 30 -X "$1" "127.0.0.1:$((first_port + 12))/tenants/$2"; }
seats() { http GET "$1" | tr -dc 0-9; }

put_empty() {
  curl -fsS -X PUT --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$AWS_ENDPOINT_URL$1"
}

# start DISKS [ID]
start() {
  local id
  for id in ${2:-1 2 3}; do
    "$tenants" node --id "$id" --data-dir "$dir/$1-$id" --archive "$url" --admin-without-tls \
      --raft-addr "127.0.0.1:$((first_port + id))" --http-addr "127.0.0.1:$((first_port + 10 + id))" \
      --peer=127.0.0.1:{$((first_port + 1)),$((first_port + 2)),$((first_port + 3))} >>"$dir/$id.log" 2>&1 &
    nodes[id]=$!
  done
}

kill_all() { kill -KILL "${nodes[@]}" && { wait "${nodes[@]}" 2>/dev/null || true; }; }

port=$((first_port + 20)) ports=()
for service in master volume filer s3; do
  ports+=("-$service.port=$((port++))" "-$service.port.grpc=$((port++))")
done
weed -logtostderr server -dir="$dir" -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
  -master.volumeSizeLimitMB=64 -volume.max=32 -s3 -s3.port.iceberg=0 "${ports[@]}" >"$dir/weed.log" 2>&1 &
python3 .ci/s3_proxy.py "$dir" $((first_port + 28)) $((first_port + 26)) >>"$dir/requests" 2>"$dir/proxy.log" &
eventually put_empty /archive
