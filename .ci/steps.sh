# shellcheck shell=bash
# The steps of .ci/run. Each builds and installs what it needs, so that it also runs alone.

# shellcheck disable=SC2034 # .ci/run reads it.
declare -A lanes=(
  [quick]='format scripts build kv-cluster tests real-tests clients lints'
  [faults]='optimised clusters found life operations statefulset autoscaling gate porcupine growth deploys full-disks released-build upgrades simulations pauses guard'
  [matrix]='main-job dependencies alerts workflows generated features providers docs interface lowest oldest-rust oldest-sqlite dependent peers platforms s3 real-time full-sizes more-seeds short-simulations short-chaos manual'
  [long]='shared-runtime all-sqlites fresh-dependencies fuzzers wine'
)

# The order of the steps if whole lanes share a machine: builds run beside the steps that mostly wait. A build locks
# its profile, so no step of that profile begins while one runs in the background.
schedule_quick() {
  beside scripts
  run build kv-cluster clients
  await
  # The lints fill the time in which the tests wait for syncs. The tests begin while `format` runs, because they would
  # otherwise race clippy for the lock, and might wait for all of it.
  beside format lints
  run tests real-tests
  await
}

schedule_full() {
  beside optimised platforms
  run format scripts dependencies alerts workflows main-job build kv-cluster clients short-chaos manual tests
  run real-tests real-time short-simulations lints full-sizes more-seeds generated features providers docs interface
  run lowest oldest-rust oldest-sqlite dependent peers s3 released-build
  await
  beside simulations
  run clusters found life operations statefulset autoscaling gate porcupine growth deploys upgrades
  await
  run full-disks
  # These need idle cores.
  run pauses guard
}

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
unoptimised=$target/debug/examples optimised=$target/release/examples

# install PROGRAM PACKAGE
install() {
  command -v "$1" >/dev/null && return
  apt-get update -qq
  apt-get install -qy -o DPkg::Lock::Timeout=300 --no-install-recommends "$2"
}

# The lane `quick`: nothing is optimised.

step_format() {
  cargo fmt --all --check
  rustfmt --check --edition 2024 protobuf-build/src/lib.rs .ci/porcupine/src/main.rs benches/build_time/{plain,typed}.rs
}

step_scripts() {
  local git=(git -c safe.directory='*') shell python
  install shellcheck shellcheck
  # Scripts that source examples/kv/cluster.sh use its variables, and so it is checked with them.
  mapfile -t shell < <("${git[@]}" grep -lE '^#!.*\b(ba)?sh$|^# shellcheck shell' -- ':!examples/kv/cluster.sh')
  shellcheck --external-sources "${shell[@]}"
  # The step `clients` checks examples/python.
  mapfile -t python < <("${git[@]}" ls-files '*.py' ':!examples/python')
  ((${#python[@]})) || return 0
  # shellcheck source=.ci/python.sh
  . .ci/python.sh
  ruff check --no-cache "${python[@]}"
  mypy --strict --cache-dir="$venv/mypy" "${python[@]}"
}

# The first command of the README.
step_main_job() {
  local crates
  crates=$(cargo tree --locked -p raftline --edges all --prefix none --format '{p} {f}')
  if grep -E '^(rusqlite|redb|test-suite|protox|prost-build) |^raftline .*(internal|testing)' <<<"$crates"; then
    echo 'the first command must not build these' && return 1
  fi
  cargo run --locked -p raftline --example kv -- cluster
}

step_build() { cargo test --locked --no-run; }

# The program of `main-job`, from the build of the tests.
step_kv_cluster() { cargo run --locked --example kv -- cluster; }

step_tests() { cargo test --locked --no-fail-fast; }

# `--tests` leaves out the doctests, where `ignore` marks code that does not compile.
step_real_tests() { cargo test --locked --no-fail-fast --tests -- --ignored; }

step_clients() {
  cargo build --locked --example={appends,locks,lockctl,control_plane,data_node} --bin raftctl-tested
  "$unoptimised/appends" --seconds 20
  .ci/python-client "$unoptimised/locks"
  .ci/locks "$unoptimised/locks" "$unoptimised/lockctl"
  .ci/control-plane "$unoptimised" "$target/debug/raftctl-tested"
}

step_lints() {
  # --all-targets leaves out tests with `test = false`.
  cargo clippy --locked --all-targets -- -D warnings
  cargo clippy --locked --test={prove,chaos} -- -D warnings
}

# The lane `faults`: one optimised build serves all steps.

step_optimised() {
  .ci/optimised build --release --example={kv,hash_store,jobs,tenants,locks,lockctl,autoscaling} --test={prove,chaos} --bench=cluster
}

chaos() {
  .ci/optimised build --release --example kv
  .ci/optimised test --release --test chaos -- --kv "$optimised/kv" --seed "$RAFTLINE_FIRST_SEED" "$@"
}

step_clusters() {
  local example
  for example in kv jobs tenants; do .ci/optimised run --release --example "$example" -- cluster; done
}

step_found() { chaos found --times 5; }

step_life() {
  .ci/optimised build --release --example={hash_store,tenants}
  chaos life
}

step_operations() {
  install curl curl
  .ci/optimised build --release --example kv --bin raftctl-tested
  examples/kv/operations.sh "$optimised/kv" "$target/release/raftctl-tested"
}

step_statefulset() {
  local kind in_namespaces=(unshare --net --mount --pid --fork --kill-child --mount-proc)
  "${in_namespaces[@]}" true || { echo 'SKIPPED: it takes root, and network namespaces' && return; }
  install curl curl
  install dnsmasq dnsmasq-base
  install ip iproute2
  install jq jq
  install openssl openssl
  for kind in bridge veth; do
    "${in_namespaces[@]}" ip link add type "$kind" ||
      { echo "SKIPPED: the kernel makes no network interface of type $kind" && return; }
  done
  .ci/optimised build --release --example kv --bin raftctl-tested
  examples/kv/statefulset.sh --short "$optimised/kv" "$target/release/raftctl-tested"
}

step_autoscaling() {
  unshare --net --mount --pid --fork --mount-proc true || { echo 'SKIPPED: it takes root, and namespaces' && return; }
  install curl curl
  install ip iproute2
  install jq jq
  .ci/optimised build --release --example autoscaling --bin raftctl-tested
  .ci/autoscaling "$optimised/autoscaling" "$target/release/raftctl-tested"
}

step_gate() { chaos gate; }

# The histories stay in the target directory, for a look after a failure.
step_porcupine() {
  local dir=$target/histories
  rm -rf "$dir"
  chaos run --ops 8000 --faults 12 --dir "$dir"
  chaos groups --nodes 3 --faults 6 --dir "$dir"
  cargo run --locked --manifest-path .ci/porcupine/Cargo.toml --target-dir "$target/porcupine" -- "$dir"/*/history.jsonl
}

step_growth() { chaos growth --groups 200; }

step_deploys() {
  chaos deploys
  chaos deploys --order rolling --forget-if
  chaos deploys --order together --forget-if
}

step_full_disks() { chaos full-disks; }

step_released_build() { tests/released/example kv; }

step_upgrades() {
  local example old
  .ci/optimised build --release --example={tenants,locks,lockctl,receipts}
  for example in kv tenants locks receipts; do
    old=$(tests/released/example "$example")
    chaos upgrade --example "$example" --old "$old"
  done
  old=$(tests/released/example kv)
  chaos upgrade --old "$old" --held 7
}

step_simulations() {
  local prove=(.ci/optimised test --release --test prove --) first=$RAFTLINE_FIRST_SEED
  "${prove[@]}" sim --first "$first" --seeds 2000 --all-marks
  "${prove[@]}" sim --first "$first" --seeds 50 --twice
  "${prove[@]}" lifecycle --first "$first" --seeds 200 --twice
  "${prove[@]}" plain --first "$first" --seeds 200 --twice
  "${prove[@]}" failures --first "$first" --seeds 200 --twice
  "${prove[@]}" groups --first "$first" --seeds 100 --twice
  "${prove[@]}" deploys --first "$first" --seeds 300 --twice
  "${prove[@]}" leaders --first "$first" --seeds 100 --twice
  "${prove[@]}" flawed --first "$first" --seeds 100 --twice
  "${prove[@]}" group-skips --first "$first" --seeds 50 --twice
  "${prove[@]}" tenants --first "$first" --seeds 150 --twice
  "${prove[@]}" archive --first "$first" --seeds 100 --twice
  "${prove[@]}" planner --first "$first" --seeds 500
  "${prove[@]}" planner --groups 5000
  "${prove[@]}" crash-states --states 500000 --jobs 2
  "${prove[@]}" flips
  "${prove[@]}" io-faults
  "${prove[@]}" shared-log --seed "$first" --cases 200
  "${prove[@]}" zoo --rotate 8 --seed "$((first / 1000))"
}

step_pauses() { cargo test --locked --test conformance -- --bench; }

step_guard() {
  install valgrind valgrind
  .ci/optimised bench --bench cluster -- guard
}

# The lane `matrix`: other features, versions and platforms.

# It fails without the advisory database, which it downloads with RAFTLINE_FETCH_ADVISORIES=1.
step_dependencies() { .ci/dependencies ${RAFTLINE_FETCH_ADVISORIES:+--fetch}; }

step_alerts() { .ci/alerts; }

step_workflows() { .ci/workflows; }

# The step `tests` simulates these, and a simulation does not cover the threads that a node has by default.
step_real_time() { RAFTLINE_REAL_TIME=1 cargo test --locked --no-fail-fast --test={it,conformance}; }

# The steps `tests` and `real-tests` run the slowest tests at a small size.
step_full_sizes() {
  RAFTLINE_FULL=1 cargo test --locked --no-fail-fast --lib --test={it,conformance} -- --include-ignored
}

# The step `tests` runs a sample of each. Unlike `simulations`, these have debug assertions.
step_more_seeds() {
  local -x RAFTLINE_FULL=1
  RAFTLINE_SEEDS=300 cargo test --locked --lib --test it -- random_walk regressions_hold random_inputs_are_survived \
    random_migrations_get_the_verdict
  RAFTLINE_SEEDS=20 cargo test --locked --lib -- good_stores_pass engine_survives_whatever \
    every_loss_of_power_leaves a_loss_of_power_while_a_thread explanations_are_small the_values_that_survive_it
  RAFTLINE_SEEDS=12 cargo test --locked --lib -- seeds_hold flaws_of_durable_user_stores
  RAFTLINE_SEEDS=8 cargo test --locked --lib every_crash_state_of_a_sample
  RAFTLINE_SEEDS=6 cargo test --locked --lib flaws_of_user_stores
  RAFTLINE_SEEDS=4 cargo test --locked --lib --test it -- r40_flapping_links the_same_plan_gives r38_the_simulator \
    a_sample_of_failing_calls a_seed_repeats_its_run
  RAFTLINE_SEEDS=2 cargo test --locked --lib --test it -- recovery_may_be_interrupted keeps_the_laws_of_a_durable
  RAFTLINE_SEEDS=8 cargo test --locked --test it differential
  RAFTLINE_SEEDS=100 cargo test --locked --test conformance past_states
}

# The step `tests` runs further seeds of each simulator, and the step `simulations` hundreds.
step_short_simulations() {
  local prove=(cargo test --locked --test prove --) first=$RAFTLINE_FIRST_SEED
  "${prove[@]}" sim --first "$first" --seeds 6
  "${prove[@]}" lifecycle --first "$first" --seeds 2
  "${prove[@]}" plain --first "$first" --seeds 2
  "${prove[@]}" failures --first "$first" --seeds 2
  "${prove[@]}" groups --first "$first" --seeds 1
  "${prove[@]}" flawed --first "$first" --seeds 1
  "${prove[@]}" tenants --first "$first" --seeds 2
  "${prove[@]}" archive --first "$first" --seeds 1
  "${prove[@]}" planner --first "$first" --seeds 20
}

step_short_chaos() {
  local chaos=(cargo test --locked --test chaos -- --kv "$unoptimised/kv" --seed "$RAFTLINE_FIRST_SEED")
  cargo build --locked --example={kv,hash_store}
  "${chaos[@]}" short
  "${chaos[@]}" plain --times 3
}

step_manual() {
  install curl curl
  install ip iproute2
  install jq jq
  install openssl openssl
  step_build
  .ci/manual/run "$unoptimised" "$target/debug/raftctl-tested"
}

step_generated() {
  local file
  rm -rf "$target/generated"
  RAFTLINE_GENERATE=$target/generated cargo clippy --locked -p raftline --no-default-features --features generate -- -D warnings
  for file in "$target"/generated/*; do
    diff "proto/${file##*/}" "$file" ||
      { echo 'run: RAFTLINE_GENERATE=proto cargo check -p raftline --features generate' && return 1; }
  done
}

step_features() {
  local clippy=(cargo clippy --locked -p raftline) feature output
  "${clippy[@]}" --no-default-features -- -D warnings
  "${clippy[@]}" --features testing -- -D warnings
  for feature in sqlite redb client groups s3,ring service,ring; do
    "${clippy[@]}" --no-default-features --features "$feature" -- -D warnings
  done
  output=$("${clippy[@]}" --no-default-features --features tls 2>&1) && { echo 'TLS builds without a provider' && return 1; }
  grep -F 'add "ring" or "aws-lc-rs"' <<<"$output"
  # An example that needs more than the default features and `service` must require them.
  "${clippy[@]}" --all-targets -- -D warnings
}

step_providers() {
  install curl curl
  install openssl openssl
  cargo build --locked -p raftline --features aws-lc-rs --example kv
  cp "$unoptimised/kv" "$unoptimised/kv-with-both"
  cargo build --locked --example kv --bin raftctl-tested
  .ci/providers "$unoptimised/kv" "$unoptimised/kv-with-both" "$target/debug/raftctl-tested"
}

step_docs() {
  install python3 python3
  RAFTLINE_WATCH_MANUAL=1 RUSTDOCFLAGS='-D warnings' \
    cargo doc --locked --no-deps -p raftline --features archive,client,groups,redb,service,sqlite
  python3 .ci/doc_links.py "$target/doc/raftline"
}

step_interface() {
  install python3 python3
  tests/released/interface
}

# Without the patch, as in a dependent program.
step_lowest() { env -u PROTOC cargo check --locked --manifest-path .ci/lowest/Cargo.toml --target-dir "$target/lowest"; }

step_oldest_rust() { .ci/oldest-rust; }

step_oldest_sqlite() { .ci/sqlite-versions; }

step_dependent() { .ci/dependent; }

step_peers() {
  local check=(env -u PROTOC cargo check --locked --target-dir "$target/peers")
  install pkg-config pkg-config
  pkg-config --exists openssl || install libssl-dev libssl-dev
  # Some of the other libraries need protoc. Cargo reads the setting that names one only in this directory.
  cd benches/peers || return
  "${check[@]}" --all-targets
  "${check[@]}" --manifest-path openraft/Cargo.toml
}

step_s3() {
  install openssl openssl
  install python3 python3
  install curl curl
  cargo test --locked -p raftline --features cli,s3 --lib destination::s3
  cargo build --locked -p raftline --features cli,s3 --example tenants --bin raftctl
  .ci/s3 "$unoptimised/tenants" "$target/debug/raftctl"
}

step_platforms() { .ci/platforms --check; }

# The lane `long`: before a release.

step_shared_runtime() {
  RAFTLINE_SHARED_RUNTIME=1 RAFTLINE_REAL_TIME=1 cargo test --locked --test it -- --include-ignored
}

step_all_sqlites() { .ci/sqlite-versions --all; }

step_fresh_dependencies() { .ci/dependent --fresh; }

step_fuzzers() {
  # libFuzzer is C++. The fuzzers run for less time than a full optimisation would take.
  install c++ g++
  CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off fuzz/run 20
}

step_wine() { .ci/platforms; }
