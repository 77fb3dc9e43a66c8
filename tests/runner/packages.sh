#!/usr/bin/env bash
# Installs what `scripts/package` builds (the tarball, the Debian package) on machines made for that: this one's files, a
# layer above them that takes what is written, and a network of their own. On each kind of three machines it then forms a
# cluster, appends, reads, kills a node, and has it back. Root; where namespaces or overlays can't be had it says SKIPPED.
# It also runs the commands of the compose file in a root like the image's.
# WEIR_PROGRAM names a program to package instead of the static release build.
set -euo pipefail
cd "$(dirname "$0")/../.."
source tests/runner/shell.sh
fail() { echo "FAILED: $1"; tail -n 5 "$work"/*.log; exit 1; }
work=/tmp/weir-packages # in the namespace, where nobody else has it

if [ "${1:-}" != inside ]; then
    [ "$(id -u)" = 0 ] || skip packages "machines of their own need root"
    command -v redis-cli >/dev/null && command -v ip >/dev/null || {
        apt-get update -qq && apt-get install -y -qq redis-tools iproute2 >/dev/null
    }
    mkdir -p "$work"
    unshare --mount --net true 2>/dev/null || skip packages "no namespaces here"
    mapfile -t built < <(scripts/package tar deb)
    # All that is started in there ends with it.
    exec unshare --mount --net --pid --fork --kill-child --mount-proc tests/runner/packages.sh inside "${built[@]}"
fi
tarball=$(realpath "$2") package=$(realpath "$3")
ip link set lo up
mount -t tmpfs tmpfs "$work"

machine() { # its name
    mkdir -p "$work/$1" "$work/above/$1" "$work/beside/$1"
    mount -t overlay -o "lowerdir=/,upperdir=$work/above/$1,workdir=$work/beside/$1" overlay "$work/$1" ||
        skip packages "no overlays here"
    mount -t proc proc "$work/$1/proc"
    mount --bind /dev "$work/$1/dev"
}
on() { chroot "$work/$1" "${@:2}"; } # machine, command...

install_tar() { # machine
    tar -xzf "$tarball" -C "$work/$1/opt"
    mv "$work/$1"/opt/weir-* "$work/$1/opt/weir"
    mkdir -p "$work/$1/var/lib/weir"
    program=/opt/weir/weir config=/opt/weir owner=root
}
install_deb() {
    cp "$package" "$work/$1/weir.deb"
    on "$1" dpkg -i /weir.deb >"$work/$1.log" 2>&1 || fail "dpkg -i"
    program=/usr/bin/weir config=/etc/weir owner=weir
}

declare -A pids
start() { # machine; as the systemd unit does
    (exec chroot "$work/$1" setpriv --reuid "$owner" --regid "$owner" --init-groups \
        "$program" server --config "$config/node.toml") >>"$work/$1.log" 2>&1 &
    pids[$1]=$!
}
kill_node() { # machine
    kill -9 "${pids[$1]}"
    wait "${pids[$1]}" 2>/dev/null || true
}
stop() { # machines; all at once, in good order
    local name
    for name in "$@"; do kill "${pids[$name]}"; done
    for name in "$@"; do wait "${pids[$name]}" || fail "the node on $name ended with $?"; done
}
list_three() { # machine, number: /etc/weir as for three machines, which are 127.0.0.1, 2 and 3 here
    local files=$work/$1$config node
    sed -i "s/127\.0\.0\.1/127.0.0.$2/; s/^id = 1/id = $2/" "$files/node.toml"
    sed -i '/^\[\[node\]\]/,$d' "$files/cluster.toml"
    for node in 1 2 3; do
        printf '[[node]]\nid = %s\npeer = "127.0.0.%s:6382"\nresp = "127.0.0.%s:6379"\n' $node $node $node
        printf 'resp_cluster = "127.0.0.%s:6380"\ngrpc = "127.0.0.%s:6381"\n' $node $node
    done >>"$files/cluster.toml"
}

main_job() { # tar or deb
    local node before
    for node in 1 2 3; do
        machine "$1-$node"
        "install_$1" "$1-$node"
        list_three "$1-$node" $node
        start "$1-$node"
    done
    [ -n "${WEIR_PROGRAM:-}" ] || check_program "$work/$1-1$program"
    for node in 1 2 3; do wait_for "an append at node $node" 60 at -h 127.0.0.$node XADD orders '*' node $node; done
    kill_node "$1-2"
    wait_for "an append while node 2 is dead" 60 at -h 127.0.0.3 XADD orders '*' while dead
    before=$(at -h 127.0.0.1 XRANGE orders - +)
    [ "$(on "$1-1" "$program" read --stream orders | wc -l)" -ge 4 ] || fail "entries are missing: $before"
    start "$1-2"
    wait_for "node 2's return" 60 at -h 127.0.0.2 XLEN orders
    [ "$(at -h 127.0.0.2 XRANGE orders - +)" = "$before" ] || fail "node 2 sees another stream after its return"
    stop "$1-1" "$1-2" "$1-3"
}

back_up() { # machine; as the systemd unit does
    local command=$(sed -n 's/^ExecStart=//p' "$work/$1/usr/lib/systemd/system/weir-backup.service")
    [ "$(stat -c %a "$work/$1/etc/weir/backup.env")" = 600 ] || fail "others can read the keys of a bucket"
    on "$1" install -d -m 700 -o weir -g weir /var/lib/weir-backups
    on "$1" sh -c "set -a; . /etc/weir/backup.env; exec setpriv --reuid weir --regid weir --init-groups $command"
}

package_alone() { # one machine, as it is after `dpkg -i`; then again, and gone
    machine alone
    install_deb alone
    touch "$work/unit.log"
    ! command -v systemd-analyze >/dev/null || on alone systemd-analyze verify /usr/lib/systemd/system/weir{.service,-backup.service,-backup.timer} 2>&1 | tee "$work/unit.log"
    ! grep -q weir "$work/unit.log" || fail "systemd finds faults in the unit"
    for shell in bash-completion/completions/weir zsh/vendor-completions/_weir fish/vendor_completions.d/weir.fish; do
        grep -q append "$work/alone/usr/share/$shell" || fail "no completions in $shell"
    done
    start alone
    wait_for "an append on one machine" 60 at XADD orders '*' item 7
    kill_node alone
    echo '# mine' >>"$work/alone/etc/weir/node.toml"
    install_deb alone
    start alone
    wait_for "an answer after a kill and an upgrade" 60 at XLEN orders
    [ "$(at XLEN orders)" = 1 ] || fail "the entry is lost"
    grep -q '# mine' "$work/alone/etc/weir/node.toml" || fail "an upgrade changed the configuration"
    back_up alone >>"$work/alone.log" 2>&1 || fail "the scheduled backup"
    stop alone
    echo 'oops = 1' >>"$work/alone/etc/weir/node.toml"
    start alone && wait "${pids[alone]}" && code=0 || code=$?
    grep -q "^RestartPreventExitStatus=$code\$" "$work/alone/usr/lib/systemd/system/weir.service" ||
        fail "systemd would restart a node whose configuration is wrong: $code"
    on alone dpkg --purge weir >>"$work/alone.log" 2>&1 || fail "dpkg --purge"
    for path in etc/weir var/lib/weir usr/bin/weir; do [ ! -e "$work/alone/$path" ] || fail "a purge leaves /$path"; done
    [ -n "$(ls "$work/alone/var/lib/weir-backups/backups")" ] || fail "no backup has outlived the purge"
}

package_under_systemd() { # what the package's scripts ask of a systemctl that only takes notes
    local root=$work/managed
    machine managed
    mkdir -p "$root/run/systemd/system" "$root/etc/systemd/system/multi-user.target.wants"
    printf '#!/bin/sh\necho "$*" >>/asked\n' | install /dev/stdin "$root/usr/bin/systemctl"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
    # Its group exists already, but not its user.
    on managed groupadd --system weir
    install_deb managed
    ! grep -q restart "$root/asked" || fail "a node is restarted although policy-rc.d forbids it"
    rm "$root/usr/sbin/policy-rc.d"
    install_deb managed
    grep -qx 'try-restart weir.service' "$root/asked" || fail "an upgrade doesn't restart the node"
    local enabled=$root/etc/systemd/system/multi-user.target.wants/weir.service
    ln -s /usr/lib/systemd/system/weir.service "$enabled"
    on managed dpkg --remove weir >>"$work/managed.log" 2>&1 || fail "dpkg --remove"
    grep -q '^stop .*weir.service' "$root/asked" || fail "a removal doesn't stop the node"
    ! grep -q disable "$root/asked" && [ -L "$enabled" ] || fail "a removal disables the node"
    on managed dpkg --purge weir >>"$work/managed.log" 2>&1 || fail "dpkg --purge"
    [ ! -L "$enabled" ] || fail "a purge leaves the node enabled"
}

check_documents() { # in the archives, since a machine's dpkg may be set to leave out /usr/share/doc
    local root=$work/unpacked text
    dpkg-deb --extract "$package" "$root"
    tar -xzf "$tarball" -C "$root" --strip-components=1
    for text in cluster-config/monitoring/{alerts.yml,dashboard.json} proto/weir/v1/*; do
        cmp "$text" "$root/$text" && cmp "$text" "$root/usr/share/doc/weir/$text" || fail "a package lacks $text"
    done
    for text in LICENSE-MIT LICENSE-APACHE packaging/THIRD-PARTY-NOTICES; do
        cmp "$text" "$root/${text##*/}" || fail "the tarball lacks $text"
        cmp "$text" "$root/usr/share/doc/weir/${text##*/}" || fail "the Debian package lacks $text"
    done
    cmp LICENSE "$root/LICENSE" || fail "the tarball lacks LICENSE"
    cmp LICENSE "$root/usr/share/doc/weir/copyright" || fail "the Debian package lacks its copyright file"
    rm -r "$root"
}

package_alone
package_under_systemd
check_documents
main_job deb
main_job tar
source tests/runner/image_root.sh
image_commands "$work/tar-1/opt/weir/weir"
echo "packages: installed on one machine and on three, appended, one killed, removed: every entry was there"
