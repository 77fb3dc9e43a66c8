# For clients. It leads to the nodes that are ready. Without appProtocol, Istio would take `grpc` for HTTP/2 without TLS.
apiVersion: v1
kind: Service
metadata:
  {{- include "weir.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "weir.nodeLabels" . | nindent 4 }}
  ports:
    - {name: resp, port: 6379, targetPort: resp}
    - {name: resp-cluster, port: 6380, targetPort: resp-cluster}
    - {name: grpc, port: 6381, targetPort: grpc, appProtocol: tcp}
    - {name: web, port: 6383, targetPort: web}
---
# Gives each pod its name, also before it is ready: it needs its peers to become so.
apiVersion: v1
kind: Service
metadata:
  {{- include "weir.metadata" (list . "-peers") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "weir.nodeLabels" . | nindent 4 }}
  ports:
    - {name: resp, port: 6379, targetPort: resp}
    - {name: resp-cluster, port: 6380, targetPort: resp-cluster}
    - {name: grpc, port: 6381, targetPort: grpc, appProtocol: tcp}
    - {name: peer, port: 6382, targetPort: peer, appProtocol: tcp}
    - {name: web, port: 6383, targetPort: web}
