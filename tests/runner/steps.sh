# The steps of `scripts/test`, a function each. For `source`, from the top of the project, with `form` short, ci or long.

export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-auto}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/weir
source tests/runner/tools.sh

# One build for all steps.
selection=(--locked --workspace)
case $form in
# Without the features `slow` of the crates `tests` and `sim`, and without the test of `peer-proto`, which needs a compiler of protos.
short) profile=dev folder=debug selection+=(--no-default-features --exclude peer-proto) ;;
# Defects are compiled in and off: the simulation switches them on one by one.
ci) profile=testing folder=testing selection+=(--features sim/planted) ;;
long) profile=long folder=long selection+=(--features sim/planted) ;;
esac
built=$(cargo metadata --locked --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')/$folder
lint=(env "RUSTC_WORKSPACE_WRAPPER=$PWD/tests/runner/compiler.sh" "CLIPPY_ARGS=-Dwarnings")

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
        --list-type binaries-only --message-format json >"$built/programs.$$"
    # Another `scripts/test` may be reading the list.
    mv "$built/programs.$$" "$built/programs.json"
    cargo-nextest nextest run ${WEIR_TEST_LONG:+--profile long} --binaries-metadata "$built/programs.json" -- "$@"
}

tools() { install_tools; }
formatting() { cargo fmt --all --check; }
linting() { scripts/lint; }
build() { "${lint[@]}" cargo test "${selection[@]}" --profile $profile --tests --no-run; }
# Compiles and lints the benchmarks and examples, and runs none.
benchmarks() { "${lint[@]}" cargo test "${selection[@]}" --profile $profile --examples --bench '*' --test timed --no-run; }
# The ignored tests are slow, or need other programs or root. Those in a module `long`, and the measurement `apply_costs`,
# belong to the long form.
tests() {
    case $form in
    short) run_tests ;;
    ci) run_tests --include-ignored --skip long:: --skip apply_costs ;;
    long) build_release && run_tests --include-ignored ;;
    esac
}
previous_release=8090c26
build_release() {
    export WEIR_TEST_RELEASED=$cache/released
    tests/data/released/build "$WEIR_TEST_RELEASED" $previous_release || return
    rm -rf "$WEIR_TEST_RELEASED/target"
}
# Only the tests of the long form that run the program of the previous release.
mixed_clusters() { build_release && run_tests --ignored upgrade::long:: crashed::long::; }
# Only the tests that upgrade, promote and restore what releases have stored, with every release.
stored_releases() { WEIR_TEST_LONG=1 run_tests --ignored versions::upgrade:: --skip long::; }
# Only the tests of the long form that fill the memory of real nodes.
full_memory() { run_tests --ignored memory::long::; }
# The other forms run the same tests, but only this one shows that they pass without optimisation.
short() { env -u WEIR_TEST_LONG scripts/test; }
# The bounds are promised for the program that users run, so the nodes are of a release build. The campaigns make the same
# build. Building only `weir` would enable other features of its dependencies, and compile them once more.
timed() (
    install_compared
    # Earlier steps set these to the programs of their own build.
    unset WEIR_TRIALS WEIR_TEST_BINARY
    source tests/runner/trials.sh
    "${lint[@]}" cargo test "${selection[@]}" --profile $profile --test timed -- --test-threads 1
)
documentation() { "${lint[@]}" cargo test "${selection[@]}" --profile $profile --doc -q; }
# It has no bound on real time, so the tests beside it get more of the processor.
simulation() {
    # One defect each of the log, of votes, of reads, of groups, of snapshots and of health, and for each rule of the queue.
    local defects=(ack-before-sync vote-not-synced lease-without-lease claim-dropped chunk-encoded-late suspect-beside-others retry-passes-bound sick-leader-stays)
    local runs=(--seeds 4)
    local mode_runs=(--seeds 2)
    local jobs=1
    case $form in
    short)
        WEIR_SIM=$built/sim nice -n 5 scripts/sim --start 3 --seeds 1 --seconds 2 --jobs 1
        return
        ;;
    long) defects=() runs=(--seeds 100) mode_runs=(--seeds 100) jobs=2 ;;
    esac
    # The known seed finds its defect, so a second job would have nothing to do. The other core runs the simulations.
    PLANTED_SIM=$built/sim nice -n 5 scripts/planted --known --jobs 1 "${defects[@]}" &
    local planted=$!
    WEIR_SIM=$built/sim nice -n 5 scripts/sim "${runs[@]}" --jobs "$jobs"
    WEIR_SIM=$built/sim nice -n 5 scripts/sim --queue "${mode_runs[@]}" --jobs "$jobs"
    WEIR_SIM=$built/sim nice -n 5 scripts/sim --outcomes "${mode_runs[@]}" --jobs "$jobs"
    WEIR_SIM=$built/sim nice -n 5 scripts/sim --liveness "${mode_runs[@]}" --jobs "$jobs"
    wait $planted
}
packages() {
    tests/runner/crates.sh
    if [ -n "${WEIR_TEST_LONG:-}" ]; then tests/runner/packages.sh; else WEIR_PROGRAM=$built/weir tests/runner/packages.sh; fi
}
licences() {
    scripts/notices --check
    cargo deny --version 2>/dev/null | grep -q ' 0.20.2$' ||
        cargo install -q cargo-deny --version 0.20.2 --locked --no-default-features
    cargo deny --locked --config .deny.toml check bans licenses sources
    if ! cargo deny --locked --config .deny.toml fetch db; then
        (source tests/runner/shell.sh && skip advisories "the RustSec database can't be reached from here")
    else
        cargo deny --locked --config .deny.toml check advisories
    fi
}
# Checks the workflows, the links in Rust's documentation, and that the protos and `weir-client` still serve the programs of the last release.
interfaces() {
    local tools=$cache/standard-tools
    [ -x "$tools/bin/buf" ] || install_from_conda "$tools" actionlint=1.7.12 buf=1.66.0
    "$tools/bin/actionlint"
    RUSTDOCFLAGS=-Dwarnings cargo doc --locked -q --workspace --no-deps --document-private-items --keep-going
    git archive "$previous_release:proto" | "$tools/bin/buf" breaking proto --against '-#format=tar'
    # By default, cargo-semver-checks is built with its 400 dependencies optimised, which takes far longer than this check.
    [ -x "$tools/bin/cargo-semver-checks" ] || cargo install -q --debug --locked cargo-semver-checks --version 0.51.0 --root "$tools" \
        --config 'profile.dev.package."*".opt-level=0' --config profile.dev.debug=false
    "$tools/bin/cargo-semver-checks" semver-checks -p weir-client --default-features --release-type minor --baseline-rev $previous_release
}
site() { scripts/site; }
suites() { WEIR_TRIALS=$built/trials WEIR_TEST_BINARY=$built/weir scripts/conformance; }
containers() { tests/runner/containers.sh; }
