{{- with .Values.console.ingress }}
{{- if .enabled }}
# A login to the console holds on one node only, so the ingress leads to one pod. It shows the whole cluster, and is most
# wanted when that pod is not ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "weir.metadata" (list $ "-console") | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "weir.nodeLabels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ include "weir.name" $ }}-0
  ports:
    - name: web
      port: 6383
      targetPort: web
      appProtocol: {{ $.Values.tls.clients.enabled | ternary "https" "http" }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "weir.metadata" (list $ "-console") | nindent 2 }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls:
    - hosts: [{{ quote .host }}]
      secretName: {{ quote .tlsSecret }}
  {{- end }}
  rules:
    - host: {{ quote .host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "weir.name" $ }}-console
                port: {name: web}
{{- end }}
{{- end }}
