{{- /* Refuses the slips that values.schema.json cannot see, or cannot explain. Renders nothing. */}}
{{- $name := include "weir.name" . }}
{{- $values := .Values }}

{{- /* With "-backup" the name must fit the 52 characters of a CronJob's. */}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,43}[a-z0-9])?$" $name) }}
{{- fail (printf "%q cannot name pods and Services: set fullnameOverride to at most 45 letters, digits and hyphens, a letter first" $name) }}
{{- end }}

{{- if eq (int $values.replicaCount) 2 }}
{{- fail "replicaCount: two nodes survive the loss of neither; use 3" }}
{{- end }}

{{- with $values.tls.clients }}
{{- if and .enabled (not .existingSecret) (not $values.tls.certManager.enabled) }}
{{- fail "tls.clients.enabled needs tls.clients.existingSecret or tls.certManager.enabled" }}
{{- end }}
{{- if and (not .enabled) (or .existingSecret .extraNames) }}
{{- fail "tls.clients has no effect without tls.clients.enabled" }}
{{- end }}
{{- end }}

{{- if and $values.console.ingress.enabled (not (and $values.console.enabled $values.console.ingress.host)) }}
{{- fail "console.ingress.enabled needs console.enabled and console.ingress.host" }}
{{- end }}

{{- if not $values.tls.endsElsewhere }}
{{- if and $values.console.ingress.enabled (not $values.console.ingress.tlsSecret) }}
{{- fail "passwords would reach the Ingress in the clear: set console.ingress.tlsSecret, or tls.endsElsewhere=true if a proxy in front of it ends TLS" }}
{{- end }}
{{- if and (ne $values.service.type "ClusterIP") (not $values.tls.clients.enabled) }}
{{- fail (printf "passwords would reach the %s in the clear: set tls.clients.enabled, or tls.endsElsewhere=true if a proxy in front of it ends TLS" $values.service.type) }}
{{- end }}
{{- end }}

{{- with $values.monitoring }}
{{- if and .podMonitor.enabled (not .podMonitor.loginSecret) }}
{{- fail "monitoring.podMonitor.enabled needs monitoring.podMonitor.loginSecret: /metrics asks for a login" }}
{{- end }}
{{- if and .alerts.enabled (not .podMonitor.enabled) }}
{{- fail "monitoring.alerts.enabled needs monitoring.podMonitor.enabled: the rules read its metrics" }}
{{- end }}
{{- end }}

{{- with $values.backup }}
{{- if ne .enabled (not (empty .url)) }}
{{- fail "backups need both backup.enabled and backup.url" }}
{{- end }}
{{- if and .enabled (hasPrefix "s3:" .url) (not (or .existingSecret .serviceAccountName)) }}
{{- fail "a backup to a bucket needs backup.existingSecret or backup.serviceAccountName" }}
{{- end }}
{{- if and .enabled (hasPrefix "file:" .url) (not .existingClaim) }}
{{- fail "a backup to a directory needs backup.existingClaim" }}
{{- end }}
{{- end }}

{{- /* Pods restart one at a time, and the first with another authority would never join the others. */}}
{{- $peerSecret := include "weir.peerSecret" . }}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "volumes" list }}
{{- if and (eq .name "peers") (not $values.tls.peers.existingSecret) }}
{{- if ne .secret.secretName $peerSecret }}
{{- fail (printf "the nodes would get a certificate from another authority, and refuse each other: keep theirs with tls.peers.existingSecret=%s" .secret.secretName) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A removed node is never ready, so a pod that is ready is still a member. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- range untilStep (int $values.replicaCount) (int .spec.replicas) 1 }}
{{- $pod := printf "%s-%d" $name . }}
{{- range lookup "v1" "Pod" $.Release.Namespace $pod | dig "status" "conditions" list }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- fail (printf "replicaCount %d would delete %s, which is still a member. First run: kubectl exec -n %s %s-0 -- /weir node remove %s" (int $values.replicaCount) $pod $.Release.Namespace $name $pod) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
