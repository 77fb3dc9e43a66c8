{{- /*
Each Secret is generated once, and outlives `helm uninstall` like the volumes. `helm template` cannot look it up and
generates other contents: because it is immutable, applying those fails instead of locking everybody out.
*/}}
{{- if not .Values.auth.existingSecret }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (include "weir.passwordSecret" .) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "weir.metadata" (list . "-password") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- $kept.data | default (dict "password" (randAlphaNum 43 | b64enc)) | toYaml | nindent 2 }}
{{- end }}

{{- if not (or .Values.tls.peers.existingSecret .Values.tls.certManager.enabled) }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (include "weir.peerSecret" .) }}
---
# One certificate is valid for every node id, so the authority signs nothing else. Its key is stored nowhere.
apiVersion: v1
kind: Secret
metadata:
  {{- include "weir.metadata" (list . "-peer-tls") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
immutable: true
data:
  {{- if $kept }}
  {{- toYaml $kept.data | nindent 2 }}
  {{- else }}
  {{- $authority := genCA (printf "%s authority" (include "weir.name" .)) 3650 }}
  {{- $peer := genSignedCert "weir peer" nil (list "*.peer.weir") 3650 $authority }}
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $peer.Cert }}
  tls.key: {{ b64enc $peer.Key }}
  {{- end }}
{{- end }}
