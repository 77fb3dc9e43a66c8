{{- with .Values.monitoring.podMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "weir.metadata" (list $ "" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "weir.nodeLabels" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: web
      path: /metrics
      interval: {{ .interval }}
      basicAuth:
        username: {name: {{ quote .loginSecret }}, key: username}
        password: {name: {{ quote .loginSecret }}, key: password}
      {{- if $.Values.tls.clients.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ include "weir.name" $ }}-0.{{ include "weir.domain" $ }}
        ca:
          secret: {name: {{ include "weir.clientSecret" $ | quote }}, key: ca.crt}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "weir.job" $ | quote }}}
        # A pod keeps its name, but not its address.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}

{{- with .Values.monitoring.alerts }}
{{- if .enabled }}
{{- /* Each metric gets this release's job, so that two releases don't raise each other's alerts. */}}
{{- $job := printf "job=%q" (include "weir.job" $) }}
{{- $file := $.Files.Get "monitoring/alerts.yml" | required "monitoring/alerts.yml is missing" | fromYaml }}
{{- /* Only here is it known that there should be backups. */}}
{{- if $.Values.backup.enabled }}
{{- $missing := dict "alert" "WeirBackupMissing" "for" "26h" "labels" (dict "severity" "warning") }}
{{- $_ := set $missing "expr" "max by (job) (max_over_time(weir_backup_success_timestamp_seconds[14d])) == 0" }}
{{- $_ = set $missing "annotations" (dict "summary" "No backup has succeeded." "runbook" "docs/operations/recovery.md#the-last-backup-is-old") }}
{{- $group := first $file.groups }}
{{- $_ = set $group "rules" (append $group.rules $missing) }}
{{- end }}
{{- range $file.groups }}
{{- range .rules }}
{{- $expr := regexReplaceAll `\b(weir_\w+)\{` .expr `${1}{job="weir",` }}
{{- $expr = regexReplaceAll `\b(weir_\w+)([^\w{]|$)` $expr `${1}{job="weir"}${2}` }}
{{- $_ := set . "expr" (replace `job="weir"` $job $expr) }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "weir.metadata" (list $ "" .labels) | nindent 2 }}
spec:
  {{- toYaml $file | nindent 2 }}
{{- end }}
{{- end }}

{{- with .Values.monitoring.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "weir.metadata" (list $ "-dashboard" .labels) | nindent 2 }}
data:
  weir.json: |
    {{- $.Files.Get "monitoring/dashboard.json" | required "monitoring/dashboard.json is missing" | trim | nindent 4 }}
{{- end }}
{{- end }}
