{{- define "weir.name" -}}
{{- $default := contains "weir" .Release.Name | ternary .Release.Name (printf "%s-weir" .Release.Name) }}
{{- .Values.fullnameOverride | default $default }}
{{- end }}

{{/* A node is reached at POD.DOMAIN. */}}
{{- define "weir.domain" -}}
{{ include "weir.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "weir.serviceHost" -}}
{{ include "weir.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The pods that form the cluster, as a JSON list. Growing beyond three doesn't change it, and so restarts no pod. */}}
{{- define "weir.firstPods" -}}
{{- $pods := list }}
{{- range until (int (min .Values.replicaCount 3)) }}
{{- $pods = append $pods (printf "%s-%d" (include "weir.name" $) .) }}
{{- end }}
{{- toJson $pods }}
{{- end }}

{{- define "weir.releaseLabels" -}}
app.kubernetes.io/name: weir
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects the nodes' pods, and not those of backups. */}}
{{- define "weir.nodeLabels" -}}
{{ include "weir.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* Name, namespace and labels. Takes a list: the root, the name's suffix, and optionally more labels. */}}
{{- define "weir.metadata" -}}
{{- $root := first . -}}
name: {{ include "weir.name" $root }}{{ index . 1 }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "weir.releaseLabels" $root | nindent 2 }}
  app.kubernetes.io/version: {{ $root.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ $root.Release.Service }}
  {{- range slice . 2 }}
  {{- with . }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- end }}
{{- end }}

{{- define "weir.passwordSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-password" (include "weir.name" .)) }}
{{- end }}

{{- define "weir.peerSecret" -}}
{{- $suffix := .Values.tls.certManager.enabled | ternary "peer-certificate" "peer-tls" }}
{{- .Values.tls.peers.existingSecret | default (printf "%s-%s" (include "weir.name" .) $suffix) }}
{{- end }}

{{- define "weir.clientSecret" -}}
{{ .Values.tls.clients.existingSecret | default (printf "%s-client-certificate" (include "weir.name" .)) }}
{{- end }}

{{/* The label `job` of this release's metrics. */}}
{{- define "weir.job" -}}
{{ .Release.Namespace }}/{{ include "weir.name" . }}
{{- end }}

{{/* What the pods of nodes and of backups have in common. */}}
{{- define "weir.podSettings" -}}
# Kubernetes would make variables of the names of Services, and some of them would look like settings.
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "weir.containerSettings" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
{{- end }}

{{/* The variables with which `weir` commands log in. */}}
{{- define "weir.loginVariables" -}}
- name: WEIR_PASSWORD_FILE
  value: /secrets/auth/password
{{- if .Values.tls.clients.enabled }}
- name: WEIR_TLS_CA
  value: /secrets/clients/ca.crt
{{- end }}
{{- end }}

{{/* A volume with some keys of a Secret. Takes a list: the volume's name, the Secret's name, and the keys. */}}
{{- define "weir.secretVolume" -}}
- name: {{ index . 0 }}
  secret:
    secretName: {{ index . 1 | quote }}
    defaultMode: 288 # 0440
    items:
      {{- range slice . 2 }}
      - {key: {{ . }}, path: {{ . }}}
      {{- end }}
{{- end }}

{{/* A value of `config` as a variable has it. Numbers go through JSON, which writes no exponents. */}}
{{- define "weir.settingText" -}}
{{- if kindIs "string" . }}{{ . }}
{{- else if kindIs "slice" . }}{{ join "," . }}
{{- else }}{{ toJson . }}
{{- end }}
{{- end }}
