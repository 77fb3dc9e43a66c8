# Builds the tool `trials` and the `weir` that it tests, for the scripts of benchmarks and fault campaigns. For `source`,
# from the top of the project. WEIR_TRIALS and WEIR_TEST_BINARY name programs that are built already.

if [ -z "${WEIR_TRIALS:-}" ]; then
    command -v cargo >/dev/null || { echo "cargo is missing for $(id -un): run this without sudo, it asks for root by itself" >&2 && exit 1; }
    cargo build --locked --release -q -p weir -p tests --bins
    built=$(cargo metadata --locked --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')/release
    export WEIR_TRIALS=$built/trials WEIR_TEST_BINARY=${WEIR_TEST_BINARY:-$built/weir}
fi

# Runs the calling script again as root, with its arguments, if sudo allows that. Fails if there is no way to be root.
become_root() {
    [ "$(id -u)" != 0 ] || return 0
    command -v sudo >/dev/null && { sudo -n true 2>/dev/null || { [ -t 0 ] && sudo -v; }; } || return 1
    exec sudo "WEIR_TRIALS=$WEIR_TRIALS" ${WEIR_TEST_BINARY:+"WEIR_TEST_BINARY=$WEIR_TEST_BINARY"} \
        ${WEIR_TRIALS_AS_TEST:+"WEIR_TRIALS_AS_TEST=1"} ${WEIR_TEST_INSTALLS_NOTHING:+"WEIR_TEST_INSTALLS_NOTHING=1"} "scripts/$(basename "$0")" "$@"
}

# Runs `trials` in the background, so that `clean`, the caller's own, runs also when the script is interrupted.
run_trials() {
    trap clean EXIT && trap 'exit 130' INT TERM
    "$WEIR_TRIALS" "$@" &
    child=$!
    wait "$child" && code=0 || code=$?
    exit "$code"
}
