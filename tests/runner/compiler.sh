#!/usr/bin/env bash
# The compiler of `scripts/test` for the crates of this workspace: clippy, so that one pass builds and lints.
#
# In the build of --ci, optimising a test or an example takes far longer than it runs, and the unit tests of a crate compile
# all of it a second time. Cargo's profiles cannot tell these programs from the libraries.
set -euo pipefail

unoptimised=
if [[ " $* " == *" --out-dir "*/testing/* ]]; then
    [[ " $* " != *" --test "* && " $* " != */examples/*.rs\ * && " $* " != */benches/*.rs\ * ]] || unoptimised=yes
fi

exec clippy-driver "$@" ${unoptimised:+-C opt-level=0}
