{{- with .Values.backup }}
{{- if .enabled }}
{{- $nodes := list }}
{{- range include "weir.firstPods" $ | fromJsonArray }}
{{- $nodes = append $nodes (printf "%s.%s:6381" . (include "weir.domain" $)) }}
{{- end -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "weir.metadata" (list $ "-backup") | nindent 2 }}
spec:
  schedule: {{ quote .schedule }}
  timeZone: {{ quote .timeZone }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int .timeoutSeconds }}
      template:
        metadata:
          labels:
            {{- include "weir.releaseLabels" $ | nindent 12 }}
            app.kubernetes.io/component: backup
          {{- with .podAnnotations }}
          annotations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          {{- include "weir.podSettings" $ | nindent 10 }}
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- with .serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          containers:
            - name: backup
              {{- include "weir.containerSettings" $ | nindent 14 }}
              command: [/weir]
              args:
                - backup
                - {{ quote .url }}
                {{- with .keepLast }}
                - --keep-last={{ int . }}
                {{- end }}
                {{- with .keepWithin }}
                - --keep-within={{ . }}
                {{- end }}
              env:
                - name: WEIR_NODE
                  value: {{ join "," $nodes }}
                {{- include "weir.loginVariables" $ | nindent 16 }}
              {{- with .existingSecret }}
              envFrom:
                - secretRef: {name: {{ quote . }}}
              {{- end }}
              resources:
                {{- toYaml .resources | nindent 16 }}
              volumeMounts:
                - {name: auth, mountPath: /secrets/auth, readOnly: true}
                {{- if $.Values.tls.clients.enabled }}
                - {name: clients, mountPath: /secrets/clients, readOnly: true}
                {{- end }}
                {{- if .existingClaim }}
                - {name: backups, mountPath: /backups}
                {{- end }}
          volumes:
            {{- include "weir.secretVolume" (list "auth" (include "weir.passwordSecret" $) "password") | nindent 12 }}
            {{- if $.Values.tls.clients.enabled }}
            {{- include "weir.secretVolume" (list "clients" (include "weir.clientSecret" $) "ca.crt") | nindent 12 }}
            {{- end }}
            {{- with .existingClaim }}
            - name: backups
              persistentVolumeClaim: {claimName: {{ quote . }}}
            {{- end }}
{{- end }}
{{- end }}
