# Prometheus for the nodes of docker-compose.yml.
global:
  scrape_interval: 10s
  evaluation_interval: 10s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: weir
    # Once the cluster has users, add one with `weir user add prometheus --monitoring`:
    # basic_auth: {username: prometheus, password_file: /password}
    static_configs:
      - targets: ["node-1:6383", "node-2:6383", "node-3:6383"]
