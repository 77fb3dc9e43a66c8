# Three nodes on one host, for trying Weir. In production, run each node on a host of its own: three nodes on one disk
# survive the crash of a process, but not the loss of the disk.
#
# Start: `docker compose -f cluster-config/docker-compose.yml up --build` compiles Weir, which takes minutes the first time,
# and starts the nodes. With WEIR_PROFILE=dev in the environment it compiles in under half the time, and runs several times
# slower. If Rust is installed, `scripts/image` builds the image instead; then omit `--build`.
# To run an image that you already have, name it in WEIR_IMAGE, and use `--no-build`.
# Status: `docker compose -f cluster-config/docker-compose.yml exec node-1 /weir status`.
#
# Ports on 127.0.0.1 of the host, for node 1, 2 and 3:
#   Redis clients          6379, 6389, 6399
#   Redis Cluster clients  6380, 6390, 6400
#   gRPC clients           6381, 6391, 6401
#   console, HTTP API      6383, 6393, 6403
# In the containers' network the nodes are called node-1 to node-3 and all use the ports 6379 to 6381. Every client gets
# addresses of other nodes that it can reach.
#
# Monitoring: with `--profile monitoring` before `up`, Grafana is at http://127.0.0.1:3000 and Prometheus at port 9090.
#
# Standby: with `--profile standby` before each command, node-4 runs too, at the ports 6409 to 6413. Admit it with
# `exec node-1 /weir node add --standby --config /etc/weir/node-4.toml`. To lose the other three for good: `stop`,
# `run --rm node-4 promote --fence --config /etc/weir/node-4.toml`, and `up node-4`. See docs/operations/regions.md.
#
# Password: the nodes run as user 65532. Run `chown 65532 password && chmod 400 password`, mount the file into each node
# (`./password:/password:ro`), and set WEIR_SECURITY__PASSWORD_FILE and WEIR_PASSWORD_FILE to /password. If you mount a host
# directory at /data, it must also belong to this user.
#
# Upgrade: run `build` instead of `up`, or change WEIR_IMAGE. Then run `up -d node-1`. Continue with the next node when
# `/weir status` reports all nodes ready. After the last one, run `/weir upgrade finish` in a container.

x-node: &node
  image: ${WEIR_IMAGE:-weir:dev}
  build: {context: .., dockerfile: cluster-config/Dockerfile, args: [WEIR_PROFILE]}
  restart: unless-stopped
  stop_grace_period: 30s
  logging: {driver: json-file, options: {max-size: "20m", max-file: "5"}}

services:
  node-1:
    <<: *node
    command: ["server", "--config", "/etc/weir/node-1.toml"]
    volumes: ["node-1:/data"]
    ports: ["127.0.0.1:6379:7379", "127.0.0.1:6380:7380", "127.0.0.1:6381:7381", "127.0.0.1:6383:6383"]
  node-2:
    <<: *node
    command: ["server", "--config", "/etc/weir/node-2.toml"]
    volumes: ["node-2:/data"]
    ports: ["127.0.0.1:6389:7379", "127.0.0.1:6390:7380", "127.0.0.1:6391:7381", "127.0.0.1:6393:6383"]
  node-3:
    <<: *node
    command: ["server", "--config", "/etc/weir/node-3.toml"]
    volumes: ["node-3:/data"]
    ports: ["127.0.0.1:6399:7379", "127.0.0.1:6400:7380", "127.0.0.1:6401:7381", "127.0.0.1:6403:6383"]
  node-4:
    <<: *node
    profiles: ["standby"]
    command: ["server", "--config", "/etc/weir/node-4.toml"]
    volumes: ["node-4:/data"]
    ports: ["127.0.0.1:6409:7379", "127.0.0.1:6410:7380", "127.0.0.1:6411:7381", "127.0.0.1:6413:6383"]
  prometheus:
    profiles: ["monitoring"]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    volumes: ["./monitoring:/etc/prometheus:ro", "prometheus:/prometheus"]
    ports: ["127.0.0.1:9090:9090"]
  grafana:
    profiles: ["monitoring"]
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/weir/dashboard.json
    volumes:
      - ./monitoring/dashboard.json:/etc/weir/dashboard.json:ro
      - ./monitoring/grafana-datasource.yml:/etc/grafana/provisioning/datasources/weir.yml:ro
      - ./monitoring/grafana-provider.yml:/etc/grafana/provisioning/dashboards/weir.yml:ro
    ports: ["127.0.0.1:3000:3000"]

volumes:
  prometheus:
  node-1:
  node-2:
  node-3:
  node-4:
