#!/usr/bin/env bash
# Installs what faults need on a bare Debian machine: namespaces, packet filters, strace, file systems, libfaketime.
# Fails with the names of what can't be installed. Does nothing but for root.
# WEIR_TEST_INSTALLS_NOTHING leaves the machine as it is.
set -euo pipefail
[ "$(id -u)" = 0 ] && command -v apt-get >/dev/null && [ -z "${WEIR_TEST_INSTALLS_NOTHING:-}" ] || exit 0
missing=()
command -v ip >/dev/null || missing+=(iproute2)
command -v iptables >/dev/null || missing+=(iptables)
command -v strace >/dev/null || missing+=(strace)
command -v mkfs.ext4 >/dev/null || missing+=(e2fsprogs)
command -v mkfs.xfs >/dev/null || missing+=(xfsprogs)
ls /usr/lib/*/faketime/libfaketime.so.1 >/dev/null 2>&1 || missing+=(libfaketime)
[ ${#missing[@]} -gt 0 ] || exit 0
echo "installing Debian's packages ${missing[*]}"
{ apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "${missing[@]}"; } >/dev/null ||
    { echo "cannot install ${missing[*]}" >&2 && exit 1; }
