#!/usr/bin/env bash
# The compiler of `scripts/fuzz` for the crates of this workspace: it adds the counters that guide libFuzzer, with the options
# of cargo-fuzz. Other crates get none, because libFuzzer scans all counters after each input.
set -euo pipefail

[[ " $* " == *" crates/"* ]] || exec "$@"
exec "$@" -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-{level=4,inline-8bit-counters,pc-table,trace-compares}
