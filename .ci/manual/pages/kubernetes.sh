# shellcheck shell=bash
for text in 'docker build' 'pvc data-counter-3' 'pvc data-counter-2' taint 'rollout restart' 9003:ops 'rollout undo' --dry-run; do
  skip "$text" 'it needs Kubernetes; examples/kv/statefulset.sh runs the flags of the manifest'
done

# It stands in for `kubectl exec`, which passes the standard input on only with -i.
kubectl() {
  case $* in
    'exec counter-0 -- '*) "${@:4}" </dev/null ;;
    'exec -i counter-0 -- '*) "${@:5}" ;;
    *) fail "unexpected: kubectl $*" ;;
  esac
}

start_cluster counter
for id in 4 5; do start_node "$id"; done
healthy 4 5
block 'raftctl remove'
healthy 1 2 3
add 5
block 'raftctl backup'
add 1
block 'raftctl restore'
total_is 5
