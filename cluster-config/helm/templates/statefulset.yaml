{{- $name := include "weir.name" . }}
{{- $scheme := .Values.tls.clients.enabled | ternary "HTTPS" "HTTP" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "weir.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ .Values.stopped | ternary 0 (int .Values.replicaCount) }}
  serviceName: {{ $name }}-peers
  # No pod becomes ready without a majority, so they cannot start one after the other.
  podManagementPolicy: Parallel
  # A node that has just started does not vote yet. The hook below checks that too: not every Kubernetes waits for this.
  minReadySeconds: 3
  selector:
    matchLabels:
      {{- include "weir.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "weir.nodeLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- $checksum := dict "checksum/config" (include "weir.configFiles" . | sha256sum) }}
        {{- merge $checksum .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "weir.podSettings" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      # After the hook, a node hands over its leaderships and answers pending requests.
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 60 }}
      {{- if ne .Values.spread.zones "ignored" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          {{- if eq .Values.spread.zones "required" }}
          # Otherwise a zone without machines at the moment would not count, and all pods could share one.
          minDomains: {{ min .Values.replicaCount 3 }}
          {{- end }}
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels:
              {{- include "weir.nodeLabels" . | nindent 14 }}
      {{- end }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- $nodes := dict "matchLabels" (include "weir.nodeLabels" . | fromYaml) }}
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes }}
          {{- if eq .Values.spread.machines "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 12 }}
          {{- end }}
      containers:
        - name: weir
          {{- include "weir.containerSettings" . | nindent 10 }}
          command: [/weir, server, --config, /etc/weir/node.toml]
          env:
            - name: WEIR_NODE__NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- if ne .Values.spread.zones "ignored" }}
            - name: WEIR_NODE__ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            {{- if .Values.spread.readZoneFromNode }}
            - name: WEIR_KUBERNETES__NODE
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            {{- end }}
            {{- end }}
            {{- range $section, $keys := .Values.config }}
            {{- range $key, $value := $keys }}
            - name: WEIR_{{ upper $section }}__{{ upper $key }}
              value: {{ include "weir.settingText" $value | quote }}
            {{- end }}
            {{- end }}
            # The rest is for the hook and for `kubectl exec`.
            - name: WEIR_NODE
              value: $(WEIR_NODE__NAME).{{ include "weir.domain" . }}:6381
            - name: WEIR_HTTP
              value: $(WEIR_NODE__NAME).{{ include "weir.domain" . }}:6383
            {{- include "weir.loginVariables" . | nindent 12 }}
          ports:
            - {name: resp, containerPort: 6379}
            - {name: resp-cluster, containerPort: 6380}
            - {name: grpc, containerPort: 6381}
            - {name: peer, containerPort: 6382}
            - {name: web, containerPort: 6383}
          # It answers from the first moment, while the node opens its data or catches up. So it needs no startup probe.
          livenessProbe:
            httpGet: {path: /healthz, port: web, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          readinessProbe:
            httpGet: {path: /readyz/node, port: web, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          {{- if and .Values.stopWaitSeconds (ge (int .Values.replicaCount) 3) }}
          # A rolling update waits for the pods that it has restarted, but overlooks one that is down for another reason.
          lifecycle:
            preStop:
              exec:
                command: [/weir, health, --check, stop, --wait, {{ int .Values.stopWaitSeconds }}s]
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/weir, readOnly: true}
            - {name: auth, mountPath: /secrets/auth, readOnly: true}
            - {name: peers, mountPath: /secrets/peers, readOnly: true}
            {{- if .Values.tls.clients.enabled }}
            - {name: clients, mountPath: /secrets/clients, readOnly: true}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
        {{- include "weir.secretVolume" (list "auth" (include "weir.passwordSecret" .) "password") | nindent 8 }}
        {{- include "weir.secretVolume" (list "peers" (include "weir.peerSecret" .) "ca.crt" "tls.crt" "tls.key") | nindent 8 }}
        {{- if .Values.tls.clients.enabled }}
        {{- include "weir.secretVolume" (list "clients" (include "weir.clientSecret" .) "ca.crt" "tls.crt" "tls.key") | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
{{- if .Values.podDisruptionBudget.enabled }}
---
# One at a time, however many nodes there are: any two may share a shard.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "weir.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "weir.nodeLabels" . | nindent 6 }}
{{- end }}
