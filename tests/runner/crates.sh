#!/usr/bin/env bash
# Packages the crates that applications depend on, weir-proto and weir-client, and checks what is in them.
# With WEIR_TEST_LONG it also compiles each from its package.
set -euo pipefail
cd "$(dirname "$0")/../.."

fail() {
    echo "tests/runner/crates.sh: $1" >&2
    exit 1
}

# The applications of tests/suites/readme/dependents.rs are built here and with this profile, so most dependencies exist.
export CARGO_TARGET_DIR=${WEIR_TEST_GRPC:-$HOME/.cache/weir/clients}/dependent CARGO_PROFILE_DEV_DEBUG=false
version=$(cargo pkgid -p weir-proto | sed 's/.*[#@]//')
options=(--locked --offline --allow-dirty --no-metadata -p weir-proto -p weir-client)
if [ -n "${WEIR_TEST_LONG:-}" ]; then
    # Cargo takes a version in a registry for unchanging, also in the temporary one that it makes for weir-proto.
    # It would compile weir-client against the weir-proto of an earlier run.
    rm -rf "${CARGO_HOME:-$HOME/.cargo}"/registry/src/-*/"weir-proto-$version" "$CARGO_TARGET_DIR"/debug/.fingerprint/weir-*
else
    options+=(--no-verify)
fi
cargo package "${options[@]}"

for crate in weir-proto weir-client; do
    package=$CARGO_TARGET_DIR/package/$crate-$version.crate
    files=$(tar -tzf "$package")
    for needed in README.md LICENSE-MIT LICENSE-APACHE examples/; do
        grep -q "/$needed" <<<"$files" || fail "$crate has no $needed"
    done
    peer_lines=$(tar -xzOf "$package" | grep -ac 'weir\.peer' || true)
    [ "$peer_lines" = 0 ] || fail "$crate contains the protocol between nodes"
done
echo "weir-proto and weir-client $version are packaged"
