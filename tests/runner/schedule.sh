# Runs the steps of `scripts/test`, and reports their times. For `source`, behind steps.sh.

WEIR_TEST_SKIPS=$(mktemp) && export WEIR_TEST_SKIPS
times=$(mktemp)
beside_log=$(mktemp)

# The steps that run in the background during another one, if both are chosen: the one mostly computes, and the others mostly
# wait. The long form bounds times, so its steps run alone.
declare -A beside=()
[ $form = long ] || beside=([build]="tools linting" [tests]=simulation)

run_step() {
    local began=$SECONDS
    printf '\n== %s (%ss)\n' "$1" "$SECONDS"
    "$1"
    printf '%5s s  %s\n' $((SECONDS - began)) "$1" >>"$times"
}
# Runs the first step, and the others one by one in the background. Their output follows that of the first.
run_together() {
    local name code=0
    if [ $# -gt 1 ]; then
        set -m # in a process group of their own, which `summary` can end
        (for name in "${@:2}"; do run_step "$name"; done) >"$beside_log" 2>&1 </dev/null &
        beside_group=$!
        set +m
    fi
    current=$1
    run_step "$1"
    if [ $# -gt 1 ]; then
        current=${*:2}
        wait "$beside_group" || code=$?
        beside_group=
        cat "$beside_log"
        [ $code = 0 ] || return $code
    fi
    current=
}
run_steps() {
    local name other together finished=
    for name in "$@"; do
        [[ "$finished " != *" $name "* ]] || continue
        together=("$name")
        for other in ${beside[$name]:-}; do
            [[ " $* " != *" $other "* || "$finished " == *" $other "* ]] || together+=("$other")
        done
        run_together "${together[@]}"
        finished+=" ${together[*]}"
    done
}

# The long form has skips that depend on what is at hand, such as Docker. The others may have only the listed ones.
check_skips() {
    [ $form != long ] || return 0
    current="the check of skips"
    if grep -v -F -f <(grep -v -E '^(#|$)' tests/runner/allowed-skips.txt) "$WEIR_TEST_SKIPS" >&2; then
        echo "these checks were skipped, and tests/runner/allowed-skips.txt does not list them" >&2
        return 1
    fi
    current=
}
summary() { # also after a failure
    [ -z "${beside_group:-}" ] || kill -- "-$beside_group" 2>/dev/null || true
    [ ! -s "$WEIR_TEST_SKIPS" ] || { printf '\nskipped:\n' && sort -u "$WEIR_TEST_SKIPS"; }
    printf '\nsteps, slowest first:\n'
    sort -rn "$times"
    rm -f "$WEIR_TEST_SKIPS" "$times" "$beside_log"
    [ -z "${current:-}" ] && echo "all green after $SECONDS s" || echo "FAILED in $current after $SECONDS s"
}
