# What tests that are scripts have in common. For `source`, from the top of the project.

skip() { # what was not tested, why
    echo "SKIPPED: $1 were NOT tested: $2"
    [ -z "${WEIR_TEST_SKIPS:-}" ] || echo "$1: $2" >>"$WEIR_TEST_SKIPS"
    exit 0
}
at() { redis-cli -e "$@"; } # -e: an error reply is a failure
wait_for() { # what, seconds, command...; `fail` is the test's own
    local what=$1 left=$(($2 * 5)); shift 2
    until "$@" >/dev/null 2>&1; do
        left=$((left - 1)); [ $left -gt 0 ] || fail "$what did not happen in time"; sleep 0.2
    done
}
# What a user downloads: stripped, without libraries, small.
check_program() {
    local bytes; bytes=$(stat -Lc %s "$1")
    ldd "$1" 2>&1 | grep -q "not a dynamic\|statically linked" || fail "$1 is not static"
    ! readelf -SW "$1" | grep -q "\.symtab" || fail "$1 is not stripped"
    [ "$bytes" -le 60000000 ] || fail "$1 has $bytes bytes, at most 60,000,000 are allowed"
}
