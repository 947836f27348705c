# shellcheck shell=bash
# For scripts that check a cluster on a busy machine: ports of their own, and timeouts that wait
# while processors are short. To be sourced.

# Prints the seconds of a clock that runs at a tenth of its speed while tasks wait for a processor,
# which Linux reports. It never stops, so a hang is still detected.
clock() {
  local line=total=0
  [[ ! -r /proc/pressure/cpu ]] || read -r line 2>/dev/null </proc/pressure/cpu || line=total=0
  echo $((SECONDS - ${line##*=} * 9 / 10000000))
}

# before DEADLINE: the clock has not reached it.
before() { (($(clock) < $1)); }

# Tasks have waited for a processor during most of the last seconds.
is_starved() { grep -qsE '^some avg10=([5-9][0-9]|100)\.' /proc/pressure/cpu; }

is_free() { ! (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# Sets first_port, a multiple of ten, and reserves 30 ports from there until the script ends. They
# are above those of ports.rs, and below those of outgoing connections.
reserve_ports() {
  local tries port lock locks
  # Ports belong to the whole machine, so the locks must not depend on the caller's TMPDIR.
  locks=$(dirname "$(env -u TMPDIR mktemp -u)")/raftline-ports
  for ((tries = 0; tries < 100; tries++)); do
    first_port=$((30000 + RANDOM % 90 * 30))
    mkdir -p "$locks-$first_port"
    [[ -z ${lock:-} ]] || exec {lock}<&-
    exec {lock}<"$locks-$first_port"
    flock --nonblock "$lock" || continue
    for ((port = first_port; port < first_port + 30; port++)); do is_free "$port" || continue 2; done
    return 0
  done
  return 1
}
