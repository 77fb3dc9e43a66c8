{{/* The two files of docs/reference/configuration.md. They are the same for all pods. */}}
{{- define "weir.configFiles" -}}
cluster.toml: |
  [cluster]
  name = {{ include "weir.name" . | quote }}
  shards = {{ int .Values.initialShards }}
  replicas = {{ int .Values.initialReplicas }}

  [enrolment]
  peers = {{ include "weir.firstPods" . }}
  domain = {{ include "weir.domain" . | quote }}
  {{- with .Values.formerDomain }}
  former_domain = {{ quote . }}
  {{- end }}
  record_config_map = "{{ include "weir.name" . }}-formed"
  replace_empty = {{ .Values.replaceEmptyVolumes }}
node.toml: |
  [node]
  data_dir = "/data"

  [listen]
  resp = "{{ .Values.listenAddress }}:6379"
  resp_cluster = "{{ .Values.listenAddress }}:6380"
  grpc = "{{ .Values.listenAddress }}:6381"
  peer = "{{ .Values.listenAddress }}:6382"
  http = "{{ .Values.listenAddress }}:6383"

  [web]
  enabled = {{ .Values.console.enabled }}
  {{- if .Values.console.ingress.enabled }}
  hosts = [{{ quote .Values.console.ingress.host }}]
  {{- end }}

  [security]
  password_file = "/secrets/auth/password"
  require = true
  peer_ca = "/secrets/peers/ca.crt"
  peer_cert = "/secrets/peers/tls.crt"
  peer_key = "/secrets/peers/tls.key"
  {{- if .Values.tls.clients.enabled }}
  client_cert = "/secrets/clients/tls.crt"
  client_key = "/secrets/clients/tls.key"
  {{- end }}
{{- end }}
