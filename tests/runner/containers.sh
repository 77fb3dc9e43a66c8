#!/usr/bin/env bash
# Brings the cluster of cluster-config/ up in containers, appends through each node, kills one
# container, restarts all, compares, takes everything down. Installs Debian's docker when there is
# none and starts a daemon of its own when none runs. Where no daemon can run it says SKIPPED.
set -euo pipefail
cd "$(dirname "$0")/../.."
source tests/runner/shell.sh
compose() { docker-compose -p weir-test -f cluster-config/docker-compose.yml "$@"; }
fail() { echo "FAILED: $1"; compose logs --tail 30 || true; exit 1; }

# The Dockerfile compiles what .dockerignore lets through, which must be all that cargo asks for.
context=$(mktemp -d)
sed -n 's/^!//p' .dockerignore | xargs -I{} sh -c 'cp --parents -r {} "$0"' "$context"
(cd "$context" && cargo metadata --locked --format-version 1 >/dev/null) || { echo "FAILED: .dockerignore hides what is compiled"; exit 1; }
rm -rf "$context"

if ! command -v dockerd >/dev/null || ! command -v docker-compose >/dev/null; then
    [ "$(id -u)" = 0 ] || skip containers "docker is not installed, and installing it needs root"
    apt-get update -qq && apt-get install -y -qq --no-install-recommends docker.io docker-compose redis-tools >/dev/null
fi
export PATH=/usr/bin:$PATH
work=$(mktemp -d)
daemon=
cleanup() {
    compose down -v --timeout 5 >/dev/null 2>&1 || true
    if [ -n "$daemon" ]; then
        kill "$daemon" 2>/dev/null && wait "$daemon" 2>/dev/null || true
        # The daemon leaves the policy DROP behind, which also stops the bridges of other tests.
        iptables -P FORWARD "$forward_policy" || true
        sysctl -qw "net.ipv4.ip_forward=$ip_forward_before" || true
    fi
    rm -rf "$work"
}
trap cleanup EXIT
if ! docker info >/dev/null 2>&1; then
    [ "$(id -u)" = 0 ] || skip containers "no docker daemon runs, and starting one needs root"
    forward_policy=$(iptables -S FORWARD 2>/dev/null | sed -n 's/^-P FORWARD //p') || true
    ip_forward_before=$(cat /proc/sys/net/ipv4/ip_forward)
    dockerd --data-root "$work/docker" --exec-root "$work/exec" >"$work/dockerd.log" 2>&1 &
    daemon=$!
    for _ in $(seq 150); do docker info >/dev/null 2>&1 && break; sleep 0.2; done
    docker info >/dev/null 2>&1 || skip containers "the docker daemon does not start: $(tail -1 "$work/dockerd.log")"
fi

base=$(sed -n 's/^FROM \(.*\) AS program/\1/p' cluster-config/Dockerfile)
if docker pull -q "$base" >/dev/null 2>&1; then
    DOCKER_BUILDKIT=1 docker build -q -f cluster-config/Dockerfile . || fail "the Dockerfile doesn't compile"
else
    (skip "images that the Dockerfile compiles" "$base can't be had here")
fi
check_program "$(scripts/image --binary)"
scripts/image
compose up -d
for port in 6379 6389 6399; do wait_for "an append through port $port" 60 at -p "$port" XADD orders '*' port "$port"; done
[ "$(at -p 6389 XLEN orders)" -ge 3 ] || fail "entries are missing: $(at -p 6389 XRANGE orders - +)"

# Clients that know clusters follow the nodes' own addresses to the leader: on the host, and in the containers' network,
# where one runs with this machine's programs.
inside() {
    docker run --rm --network weir-test_default -v /usr:/usr:ro -v /lib:/lib:ro -v /lib64:/lib64:ro \
        --entrypoint /usr/bin/redis-cli weir:dev -e -c "$@"
}
for port in 6380 6390 6400; do at -c -p $port XADD outside '*' port $port >/dev/null || fail "port $port leads nowhere"; done
for node in 1 2 3; do inside -h node-$node -p 6380 XADD inside '*' node $node >/dev/null || fail "node-$node leads nowhere"; done

compose kill -s SIGKILL node-2
wait_for "an append while node 2 is dead" 60 at -p 6399 XADD orders '*' while dead
before=$(at -p 6379 XRANGE orders - +)
compose up -d node-2
wait_for "node 2's return" 60 at -p 6389 XLEN orders
[ "$(at -p 6389 XRANGE orders - +)" = "$before" ] || fail "node 2 sees another stream after its return"

compose restart --timeout 30
for port in 6379 6389 6399; do
    wait_for "an answer on port $port after the restart" 60 at -p "$port" XLEN orders
    [ "$(at -p "$port" XRANGE orders - +)" = "$before" ] || fail "port $port sees another stream after the restart"
done
wait_for "three healthy containers" 60 sh -c "[ \$(docker ps --filter name=weir-test --filter health=healthy -q | wc -l) = 3 ]"
echo "containers: appended through each node, one killed, all restarted: every entry is there"
