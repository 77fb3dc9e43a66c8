# Runs the commands that the compose file documents, each in a root that has what the image has and nothing else.
# For `source` in packages.sh, which has made namespaces and has `work` and `fail`.

image_root() { # node, program; as the last stage of the Dockerfile builds it
    local root=$work/image-$1 path
    mkdir -p "$root"/{etc/weir,proc,dev}
    for path in $(sed -n 's|^COPY .*--chown=65532:65532 /image/data ||p' cluster-config/Dockerfile); do
        install -d -o 65532 -g 65532 "$root$path"
    done
    install "$2" "$root/weir"
    install -m 644 cluster-config/*.toml "$root/etc/weir"
    # What a container runtime adds.
    mount -t proc proc "$root/proc"
    mount --bind /dev "$root/dev"
    printf '127.0.1.%s node-%s\n' 1 1 2 2 3 3 4 4 | install -m 644 /dev/stdin "$root/etc/hosts"
    # The image's program is static. That of WEIR_PROGRAM needs libraries.
    for path in $(ldd "$2" 2>/dev/null | grep -o '/[^ ]*'); do install -D "$path" "$root$path"; done
}

in_image() { # node, arguments of weir; the nodes share one network here, so each listens on an address of its own
    local host=127.0.1.$1 listen=() port
    for port in RESP:6379 RESP_CLUSTER:6380 GRPC:6381 PEER:6382 HTTP:6383 OUTSIDE_RESP:7379 OUTSIDE_RESP_CLUSTER:7380 OUTSIDE_GRPC:7381; do
        listen+=("WEIR_LISTEN__${port%:*}=$host:${port#*:}")
    done
    exec env -i "${listen[@]}" WEIR_NODE="$host:6381" WEIR_JOURNAL__BALLAST_BYTES=1MiB \
        "$(command -v chroot)" --userspec=65532:65532 "$work/image-$1" /weir "${@:2}" >>"$work/image-$1.log" 2>&1
}

documented() { # how a command in the comments of the compose file begins, and the word of weir with which it goes on
    sed -n "s|.*\`$1 \($2 [^\`]*\)\`.*|\1|p" cluster-config/docker-compose.yml | grep . || fail "the compose file lacks: $*"
}

image_commands() { # program
    local node pids=()
    for node in 1 2 3 4; do image_root $node "$1"; done
    for node in 1 2 3 4; do
        in_image $node server --config /etc/weir/node-$node.toml &
        pids+=($!)
    done
    wait_for "an append in the image's root" 60 at -h 127.0.1.1 XADD orders '*' item 7
    (in_image 1 $(documented "exec node-1 /weir" node)) || fail "adding the standby"
    kill -9 "${pids[@]}"
    wait "${pids[@]}" 2>/dev/null || true

    (in_image 4 $(documented "run --rm node-4" promote) --yes) || fail "the promotion"
    (in_image 1 verify /data) || fail "verify"
    (in_image 1 backup /record/rescued --data-dir /data) || fail "the backup of a stopped node"
    in_image 4 server --config /etc/weir/node-4.toml &
    local promoted=$!
    wait_for "an answer of the promoted node" 60 at -h 127.0.1.4 XLEN orders
    [ "$(at -h 127.0.1.4 XLEN orders)" -ge 1 ] || fail "the promoted node lacks the entry"
    kill $promoted
    wait $promoted || fail "the promoted node ended with $?"
}
