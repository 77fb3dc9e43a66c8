# Tells Grafana where dashboard.json is.
apiVersion: 1
providers:
  - {name: weir, type: file, options: {path: /etc/weir}}
