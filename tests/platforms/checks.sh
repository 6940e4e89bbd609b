# shellcheck shell=dash
# The checks of .ci/platforms. A job sources this file as root, in /home/user, and calls some of its functions.

PATH=/usr/local/bin:/home/user/bin:/usr/bin:/usr/sbin:/usr/lib/jvm/default-java/bin
export PATH HOME=/home/user LANG=C.UTF-8
RECORDED="redis etcd python java image probe-dynamic probe-static probe-static-pie"
mkdir -p runs logs
chown -R user:user .

# Usage: check NAME CODES COMMAND [PATTERN...]
# Runs a shell command as an ordinary user. Its exit code must be one of CODES, and its output must match all patterns.
check() {
    local name=$1 codes=$2 command=$3 started code=0 problem=
    shift 3
    started=$(date +%s)
    su user -c "PATH=$PATH; $command" </dev/null >"logs/$name" 2>&1 || code=$?
    echo "$codes" | grep -qw "$code" || problem=" exit code $code;"
    for pattern in "$@"; do
        tr -s '\n ' ' ' <"logs/$name" | grep -qE "$pattern" || problem="$problem no \`$pattern\`;"
    done
    if [ -z "$problem" ]; then
        echo "ok      $name ($(($(date +%s) - started)) s)"
    else
        echo "FAILED  $name:$problem"
        tail -n 25 "logs/$name" | sed 's/^/        /'
    fi
}

# Usage: record PLACE PLAN...
record() {
    local place=$1 plan
    shift
    for plan in "$@"; do
        check "record-$plan" 0 "paxosctl run --sim --seed 1 --trace --no-shrink plans/$plan.yaml --out runs/$place-$plan"
    done
}

# Usage: replay PLACE PLAN...
replay() {
    local place=$1 plan
    shift
    for plan in "$@"; do
        check "replay-$place-$plan" 0 "paxosctl run --sim --trace runs/$place-$plan --out runs/replay-$place-$plan" \
            "the replay is identical"
    done
}

# shellcheck disable=SC2086
record_all() {
    record "$1" $RECORDED
}

# shellcheck disable=SC2086
replay_all() {
    replay "$1" $RECORDED
}

replay_host() {
    local plan
    for plan in $RECORDED; do
        check "replay-host-$plan" "0 4" "paxosctl run --sim --trace runs/host-$plan --out runs/replay-host-$plan" \
            "the replay (is identical|diverged.*the processor \(was)"
        grep -q "is identical" "logs/replay-host-$plan" || echo "        it diverged, and names the processor"
    done
}

# This setting lasts until the guest powers off.
forbid_ptrace() {
    sysctl -qw kernel.yama.ptrace_scope=3
    check no-ptrace-sim 3 "paxosctl run --sim plans/redis.yaml" "ptrace_scope=3" reboot
    check no-ptrace-clock 3 "paxosctl run plans/redis.yaml" "ptrace_scope=3" reboot
}

# Usage: everything PAGE_SIZE_IN_KIB
everything() {
    local plan
    check page-size 0 "grep -m 1 KernelPageSize /proc/self/smaps" " $1 kB"
    check quickstart 0 "paxosctl run quickstart"
    check up-kill-down 0 "paxosctl up -d && paxosctl kill leader && paxosctl down"
    for plan in redis etcd syncs; do
        check "real-time-$plan" 0 "paxosctl run --seed 1 plans/$plan.yaml"
    done
    record own redis etcd syncs probe-dynamic probe-static
    replay own redis etcd syncs probe-dynamic probe-static
    check held-call 0 "paxosctl run --sim --seed 1 plans/held.yaml"
    check differential 0 "PROGRAMS=0..100 differential --ignored" "test result: ok"
    check race-go 1 "paxosctl run --sim --seed 1 --no-shrink --coverage plans/race-go.yaml" \
        'main\.item\.render.*main\.go:[0-9]+.*main\.\(\*store\)\.read.*ServeHTTP'
    check race-c 1 "paxosctl run --sim --seed 1 --no-shrink --coverage plans/race-c.yaml" \
        'successor.*id_server\.c:[0-9]+.*allocate.*serve'
}

old_kernel() {
    check old-kernel 3 "paxosctl run --sim plans/redis.yaml" "needs Linux 6\.12"
    for plan in redis syncs; do
        check "real-time-$plan" 0 "paxosctl run --seed 1 plans/$plan.yaml"
    done
}
