{{- /* A Job that runs a command on the volume of a stopped node. Only for `helm template`: see docs/operations/kubernetes.md. */}}
{{- with .Values.offline }}
{{- if .pod }}
{{- if lookup "v1" "ConfigMap" $.Release.Namespace "kube-root-ca.crt" }}
{{- fail "offline.pod is only for `helm template`: a release would keep the Job, and start the pods beside it" }}
{{- end }}
{{- /* The claim for backups may be tied to another machine than the node's, and would keep the Job from starting. */}}
{{- $backups := and (regexMatch "(^| |=|file://)/backups( |/|$)" .command) $.Values.backup.existingClaim -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "weir.metadata" (list $ "-offline") | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    {{- with $.Values.backup.podAnnotations }}
    metadata:
      annotations:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    spec:
      {{- include "weir.podSettings" $ | nindent 6 }}
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- with $.Values.backup.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: weir
          {{- include "weir.containerSettings" $ | nindent 10 }}
          command: [/weir]
          args: {{ regexSplit " +" (trim (required "offline.pod needs offline.command" (.command | default nil))) -1 | toJson }}
          env:
            - {name: TMPDIR, value: /scratch}
          {{- with $.Values.backup.existingSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          resources:
            {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: scratch, mountPath: /scratch}
            {{- if $backups }}
            - {name: backups, mountPath: /backups}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ .pod }}}
        - name: scratch
          emptyDir: {}
        {{- with $backups }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
{{- end }}
{{- end }}
