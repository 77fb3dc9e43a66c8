# Compiles Weir, for `docker compose -f cluster-config/docker-compose.yml up --build`. The cache mounts keep downloads and
# compiled dependencies for the next build. They need BuildKit, the default from Docker 23 on; before, set DOCKER_BUILDKIT=1.
FROM rust:1.95-slim-bookworm AS program
# Cargo's profile: `dev` compiles quickest and runs several times slower; `dist` is that of the packages.
ARG WEIR_PROFILE=release
WORKDIR /weir
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/weir/target \
    install -D "$(scripts/image --binary)" /image/weir && mkdir /image/data && \
    install -D -m 644 -t /image/certs /etc/ssl/certs/ca-certificates.crt

# The image contains only the static program, and the authorities for backups to a bucket: no shell, no libraries, no root.
# `scripts/image` builds only this stage, from a program that it has compiled outside of Docker.
FROM scratch
COPY --from=program --chown=65532:65532 /image/data /data
# A volume takes its owner from the image. Nodes by name keep their record in this one.
COPY --from=program --chown=65532:65532 /image/data /record
# `weir promote` and `weir backup --data-dir` keep a copy of the store here.
COPY --from=program --chown=65532:65532 /image/data /tmp
COPY --from=program /image/weir /weir
COPY --from=program /image/certs /etc/ssl/certs
COPY cluster-config/*.toml /etc/weir/
COPY LICENSE-MIT LICENSE-APACHE packaging/THIRD-PARTY-NOTICES /usr/share/doc/weir/
USER 65532:65532
VOLUME /data
EXPOSE 6379 6380 6381 6383 7379 7380 7381
HEALTHCHECK --interval=2s --timeout=2s --start-period=60s --retries=15 CMD ["/weir", "health"]
ENTRYPOINT ["/weir"]
CMD ["server", "--config", "/etc/weir/node-1.toml"]
