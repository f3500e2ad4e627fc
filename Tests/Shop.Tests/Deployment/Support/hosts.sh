# shellcheck shell=bash
# shellcheck disable=SC2032,SC2033 # xargs is meant to run the real docker.
# Functions for the scripts of ComposeShop, which sets ROOT, NAME, PORT and NETWORK. A host is 1, 2 or 3. The tests run as root.
set -eo pipefail
mkdir -p "$ROOT/10.0.0.1/shop"
cd "$ROOT/10.0.0.1/shop"

# The commands of the README work with these.
curl() { command curl --insecure --silent --show-error --fail-with-body "$@"; }
sudo() { "$@"; }
ssh() { (cd "$ROOT/$1" && shift && "$@"); }
# A pull would reach a public registry, and replace the images under test.
docker() { if [[ "$1 ${2:-}" != 'compose pull' ]]; then command docker "$@"; fi; }
export -f ssh docker
export RSYNC_RSH="bash -c 'ssh \"\$@\"' -" NoBuild=true
# shellcheck disable=SC2034 # The scripts use it.
auth="Authorization: Bearer $(cat secrets/operator-key 2>/dev/null || true)"
# shellcheck disable=SC2034
monitor="Authorization: Bearer $(cat secrets/metrics-key 2>/dev/null || true)"

on() { (cd "$ROOT/10.0.0.$1/shop" && shift && "$@"); }
cli() { docker compose exec -T redis sh /shop/node cli "$@"; }
# Fails if the command succeeds. `set -e` ignores a command that starts with '!'.
refuses() { if "$@"; then return 1; fi; }
eventually() {
    local deadline=$((SECONDS + ${bound:-180}))
    until "$@" >"$ROOT/attempt-$$" 2>&1; do
        if ((SECONDS > deadline)); then cat "$ROOT/attempt-$$" && return 1; fi
        sleep 0.5
    done
}

# The containers of a host.
# shellcheck disable=SC2153 # ComposeShop sets NAME.
redis() { echo "$NAME-$1-redis-1"; }
sentinel() { echo "$NAME-$1-sentinel-1"; }
nodes() { for host in "$@"; do redis "$host" && sentinel "$host"; done; }
has_logged() { docker logs "$1" 2>&1 | grep -e "$2"; }

# ask HOST ARGUMENT...: sends a command to the server of one of three hosts.
ask() { REDISCLI_AUTH=$(<secrets/redis/default) timeout 5 redis-cli -e -h "$NETWORK.$1" "${@:2}"; }
ask_sentinels() { for host in 1 2 3; do ask $host -p 26379 sentinel "$@" || true; done; }
# Prints the host that two Sentinels name as the primary.
primary() { ask_sentinels get-master-addr-by-name shop 2>/dev/null | sed -n "s/^$NETWORK\.//p" | sort | uniq -d | grep .; }
is_replaced() { local now && now=$(primary) && [[ $now != "$1" ]]; }
# Succeeds if both replicas follow the primary and can be promoted.
is_whole() {
    local leader host
    leader=$(primary) && ask "$leader" info replication | grep connected_slaves:2 || return
    for host in 1 2 3; do
        [[ $host = "$leader" || $(ask $host info replication | grep -c -e link_status:up -e slave_priority:100) = 2 ]] || return
    done
}

add_disk() {
    truncate -s 2G "$ROOT/disk-$1"
    mkfs.ext4 -q -N 4096 -E lazy_journal_init=1 "$ROOT/disk-$1"
    mkdir -p "$ROOT/10.0.0.$1"
    mount -o loop "$ROOT/disk-$1" "$ROOT/10.0.0.$1"
}

# cut_power HOST CONTAINER...: kills the containers, and replaces the disk by a copy. The copy lacks all data that was only in the cache.
cut_power() {
    if (($# > 1)); then docker kill "${@:2}"; fi
    cp --sparse=always "$ROOT/disk-$1" "$ROOT/copy-$1"
    umount --lazy "$ROOT/10.0.0.$1"
    mv "$ROOT/copy-$1" "$ROOT/disk-$1"
    mount -o loop "$ROOT/disk-$1" "$ROOT/10.0.0.$1"
    cd "$ROOT/10.0.0.1/shop"
}
cut_all_power() {
    nodes 1 2 3 | xargs docker kill
    for host in 1 2 3; do cut_power $host; done
}
lose_data() { nodes "$1" | xargs docker kill && find "$ROOT/10.0.0.$1"/{redis,sentinel} -mindepth 1 -delete; }

# Appends to the current append-only file of a host.
append() { cat >>"$(printf '%s\n' "$ROOT/10.0.0.$1"/redis/appendonlydir/*.incr.aof | sort -V | tail -n 1)"; }

# As in ./test, short-lived services do not spin or instrument their code.
save_processor_time() {
    for name in TieredPGO EnableWriteXorExecute ThreadPool_UnfairSemaphoreSpinLimit; do
        sed -i "/^x-settings:/a\\  DOTNET_$name: 0" compose.yaml
    done
}

start_one_machine() {
    save_processor_time
    echo 'services: {redis: {volumes: [../redis:/data]}}' >compose.override.yaml
    sync -f .
    docker compose up -d
}

# The proxies would compete for their ports, and nine services need too much time. So only the first host has services.
start_three_hosts() {
    save_processor_time
    # Each health check starts several processes, and here three hosts share one machine.
    cat >test.yaml <<END
services:
  redis: {volumes: [../redis:/data], healthcheck: {interval: 10s}}
  sentinel: {volumes: [../sentinel:/data], healthcheck: {interval: 10s}}
  inventory-1: {healthcheck: {disable: true}}
  orders-1:
    healthcheck: {disable: true}
    environment:
      services__inventory-api__http__1: http://$NETWORK.1:8081
      services__inventory-api__http__2: http://$NETWORK.1:8081
END
    sed -i '/^COMPOSE_FILE=/s/$/:test.yaml/' .env
    docker compose up -d redis sentinel inventory-1 orders-1
    for host in 2 3; do
        add_disk $host
        cp -a . "$ROOT/10.0.0.$host/shop"
        on $host sed -i "s/^HOST=.*/HOST=$NETWORK.$host/; s/=$NAME-1$/=$NAME-$host/" .env
        on $host docker compose up -d redis sentinel
    done
    sync -f "$ROOT"/10.0.0.?
}

remove_everything() {
    [[ -e $ROOT/disk-1 ]] || return 0
    local mine=--filter=name=^$NAME- name
    for name in $(docker ps --all --format '{{.Names}}' "$mine"); do
        if [[ ${COMPOSE_TEST_LOGS:-} ]]; then docker logs --timestamps "$name" >"$COMPOSE_TEST_LOGS/$name.log" 2>&1; fi
    done
    # Docker 20 can deadlock if several containers leave a network at once (moby/moby#46661).
    docker ps --all --quiet "$mine" | xargs -r -n 1 docker rm --force --volumes
    docker volume ls --quiet "$mine" | xargs -r docker volume rm
    # Docker 20 can miscount the endpoints of a network, and then keeps it.
    docker network ls --quiet "$mine" | xargs -r docker network rm || true
    cd /
    umount --lazy "$ROOT"/10.0.0.?
}
