{{- if .Values.tls.certManager.enabled }}
{{- $name := include "weir.name" . }}
# The authority is this release's own, because whoever gets *.peer.weir from it counts as a node. No pod mounts its key.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "weir.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "weir.metadata" (list . "-authority") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }} authority
  secretName: {{ $name }}-authority
  duration: 87600h
  # Pods get a renewed authority at different times. With the same key, the old and the new one accept each other.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "weir.metadata" (list . "-authority") | nindent 2 }}
spec:
  ca:
    secretName: {{ $name }}-authority
{{- if not .Values.tls.peers.existingSecret }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "weir.metadata" (list . "-peers") | nindent 2 }}
spec:
  secretName: {{ include "weir.peerSecret" . }}
  dnsNames: ["*.peer.weir"]
  usages: [digital signature, server auth, client auth]
  # It is renewed with a third of this left, long before nodes warn of its end.
  duration: 8760h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {kind: Issuer, name: {{ $name }}-authority}
{{- end }}
{{- if and .Values.tls.clients.enabled (not .Values.tls.clients.existingSecret) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "weir.metadata" (list . "-clients") | nindent 2 }}
spec:
  secretName: {{ include "weir.clientSecret" . }}
  dnsNames:
    - {{ $name }}
    - {{ $name }}.{{ .Release.Namespace }}
    - {{ include "weir.serviceHost" . }}
    - {{ include "weir.serviceHost" . }}.{{ .Values.clusterDomain }}
    - "*.{{ include "weir.domain" . }}"
    # For `kubectl port-forward`.
    - localhost
    {{- range .Values.tls.clients.extraNames }}
    - {{ quote . }}
    {{- end }}
  usages: [digital signature, server auth]
  duration: 8760h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {kind: Issuer, name: {{ $name }}-authority}
{{- end }}
{{- end }}
