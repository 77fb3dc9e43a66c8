# The steps of `scripts/test`, a function each. For `source`, from the top of the project.

export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-auto}
WEIR_TEST_SKIPS=$(mktemp) && export WEIR_TEST_SKIPS
cache=${XDG_CACHE_HOME:-$HOME/.cache}/weir
times=()
source tests/runner/tools.sh

# One build for all steps. Defects are compiled in and off: the simulation switches them on one by one.
selection=(--locked --workspace --features sim/planted)
profile=testing
[ -z "${WEIR_TEST_LONG:-}" ] || profile=long
built=$(cargo metadata --locked --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')/$profile
lint=(env "RUSTC_WORKSPACE_WRAPPER=$PWD/tests/runner/compiler.sh" "CLIPPY_ARGS=-Dwarnings")

run_step() {
    local began=$SECONDS
    printf '\n== %s (%ss)\n' "$1" "$SECONDS"
    current=$1
    "$1"
    times+=("$(printf '%5s s  %s' $((SECONDS - began)) "$1")")
    current=
}
# The long form has skips that depend on what is at hand, such as Docker. The short one may have only the listed ones.
check_skips() {
    [ -z "${WEIR_TEST_LONG:-}" ] || return 0
    current="the check of skips"
    if grep -v -F -f <(grep -v -E '^(#|$)' tests/runner/allowed-skips.txt) "$WEIR_TEST_SKIPS" >&2; then
        echo "these checks were skipped, and tests/runner/allowed-skips.txt does not list them" >&2
        return 1
    fi
    current=
}
summary() { # also after a failure
    [ ! -s "$WEIR_TEST_SKIPS" ] || { printf '\nskipped:\n' && sort -u "$WEIR_TEST_SKIPS"; }
    rm -f "$WEIR_TEST_SKIPS"
    printf '\nsteps, slowest first:\n'
    printf '%s\n' "${times[@]}" | sort -rn
    [ -z "${current:-}" ] && echo "all green after $SECONDS s" || echo "FAILED in $current after $SECONDS s"
}

has_nextest() { [ -z "${WEIR_TEST_WITHOUT_NEXTEST:-}" ] && cargo-nextest nextest show-config version >/dev/null 2>&1; }
# Runs the tests that libtest's options choose.
run_tests() {
    export WEIR_TEST_BINARY=$built/weir
    if ! has_nextest; then
        echo "running the tests with cargo test; cargo-nextest would be faster"
        "${lint[@]}" cargo test "${selection[@]}" --profile $profile --tests --no-fail-fast -- --test-threads 4 "$@"
        return
    fi
    # Listed and run in two steps, so that tests which call cargo do not inherit the variables of `lint`.
    "${lint[@]}" cargo-nextest nextest list "${selection[@]}" --cargo-profile $profile --tests \
        --list-type binaries-only --message-format json >"$built/programs.json"
    cargo-nextest nextest run ${WEIR_TEST_LONG:+--profile long} --binaries-metadata "$built/programs.json" -- "$@"
}

tools() { install_tools; }
formatting() { cargo fmt --all --check; }
linting() { scripts/lint; }
build() { "${lint[@]}" cargo test "${selection[@]}" --profile $profile --tests --no-run; }
# Compiles and lints the benchmarks and examples, and runs none.
benchmarks() { "${lint[@]}" cargo test "${selection[@]}" --profile $profile --examples --bench '*' --test timed --no-run; }
tests() { run_tests; }
# The ignored tests need other programs, or root. Those in a module `long`, and the measurement `apply_costs`, belong to the
# long form.
integration() {
    if [ -z "${WEIR_TEST_LONG:-}" ]; then
        run_tests --ignored --skip long:: --skip apply_costs
        return
    fi
    export WEIR_TEST_RELEASED=$cache/released
    for commit in 0deac5c f68b2b6 6af96ef 0277910; do tests/data/released/build "$WEIR_TEST_RELEASED" $commit; done
    run_tests --ignored
}
timed() {
    WEIR_TEST_BINARY=$built/weir "${lint[@]}" cargo test "${selection[@]}" --profile $profile --test timed -- --test-threads 1
}
documentation() { "${lint[@]}" cargo test "${selection[@]}" --profile $profile --doc -q; }
simulation() {
    # In short form one defect each of the log, of votes, of reads, of groups and of snapshots.
    local defects=(ack-before-sync vote-not-synced lease-without-lease claim-dropped chunk-encoded-late)
    local seeds=8 code=0
    if [ -n "${WEIR_TEST_LONG:-}" ]; then defects=() seeds=100; fi
    # Side by side: the known seed finds its defect, so a second job would have nothing to do there.
    WEIR_SIM=$built/sim scripts/sim --seeds $seeds --jobs 1 >"$built/simulation.log" 2>&1 &
    PLANTED_SIM=$built/sim scripts/planted --known --jobs 1 "${defects[@]}" || code=$?
    wait $! || code=$?
    cat "$built/simulation.log"
    return $code
}
packages() {
    tests/runner/crates.sh
    if [ -n "${WEIR_TEST_LONG:-}" ]; then tests/runner/packages.sh; else WEIR_PROGRAM=$built/weir tests/runner/packages.sh; fi
}
licences() {
    cargo deny --version 2>/dev/null | grep -q ' 0.20.2$' ||
        cargo install -q cargo-deny --version 0.20.2 --locked --no-default-features
    cargo deny --locked --config .deny.toml check bans licenses sources
    if ! cargo deny --locked --config .deny.toml fetch db; then
        (source tests/runner/shell.sh && skip advisories "the RustSec database can't be reached from here")
    else
        cargo deny --locked --config .deny.toml check advisories
    fi
}
suites() { WEIR_TRIALS=$built/trials WEIR_TEST_BINARY=$built/weir scripts/conformance; }
containers() { tests/runner/containers.sh; }
