apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "weir.metadata" (list . "") | nindent 2 }}
data:
  {{- include "weir.configFiles" . | nindent 2 }}
---
# The nodes record here that the cluster has formed, so that empty volumes never form a second one. The chart sets no
# data, so an upgrade leaves theirs alone. Like the volumes, it outlives `helm uninstall`.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "weir.metadata" (list . "-formed") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
