# shellcheck shell=bash
# Steps, background jobs and downloads of .ci/run.

logs=$(mktemp -d)
declare -A jobs

# Begins a step, or exits if a background job has failed.
step() {
    local job
    for job in "${!jobs[@]}"; do
        kill -0 "${jobs[$job]}" 2>/dev/null || finish "$job"
    done
    printf '\n== %s (at %d s)\n' "$*" "$SECONDS"
}

# Starts a command in a process group of its own. Its first word names the job and its file in $logs.
start() {
    set -m
    "$@" </dev/null >"$logs/$1" 2>&1 &
    set +m
    jobs[$1]=$!
}

# Waits for a job. If it failed, prints its output and exits.
finish() {
    local pid=${jobs[$1]:-}
    if [ -n "$pid" ] && ! wait "$pid"; then
        cat "$logs/$1"
        echo "$1 failed" >&2
        exit 1
    fi
    unset "jobs[$1]"
}

# Tries a command that needs the network up to three times. Never use this for a test.
download() {
    "$@" || { sleep 5 && "$@"; } || { sleep 15 && "$@"; }
}

clean_up() {
    local pid
    for pid in "${jobs[@]}"; do
        kill -- "-$pid" 2>/dev/null || true
    done
    wait
    rm -rf "$logs"
}
trap clean_up EXIT
