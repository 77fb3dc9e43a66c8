# docs/kubernetes.md is the manual.

# The number of nodes: 1, or 3 and more. Raising it adds nodes. Before you lower it, run `weir node remove`.
replicaCount: 3

# No image is published. `scripts/image` builds weir:dev; push it to your registry, and name it here.
image:
  repository: weir
  tag: dev
  pullPolicy: IfNotPresent
  # The names of Secrets.
  pullSecrets: []

# The names of all objects begin with this. By default it is the release's name, with "-weir" unless it has that word.
# Set it only at the installation: under other names, an upgrade forms a new, empty cluster.
fullnameOverride: ""

# Both count only when the cluster forms. Later, use `weir shards split` and `weir node replicas`.
initialShards: 1
initialReplicas: 3

# Whether a pod that returns with an empty volume replaces its former self without asking. A volume that is mounted
# wrongly looks empty, too. With false, the pod waits for `weir node replace POD`.
replaceEmptyVolumes: false

# Kubernetes cannot change these after the installation.
persistence:
  size: 20Gi
  # Empty: the default class.
  storageClass: ""

# A node takes half of the memory limit for its caches and queues, and a thread for every two processors that it may use.
resources:
  requests:
    # Kubernetes requests as much memory as the limit.
    cpu: 500m
  limits:
    memory: 2Gi

# Keys of docs/configuration.md, by section. Example: {limits: {memory: 1200MiB}, log: {format: json}}
config: {}

auth:
  # A Secret whose key `password` has the password of the user `default`. Empty: the chart generates one.
  existingSecret: ""

tls:
  # cert-manager keeps an authority for this release, and issues and renews the certificates that have no existingSecret.
  certManager:
    enabled: false
  # Nodes always use TLS with each other. Choose the source of their certificate at the installation.
  peers:
    # A Secret with ca.crt, tls.crt and tls.key, for the name *.peer.weir. Empty: the chart or cert-manager makes one.
    existingSecret: ""
  # Requires TLS of all clients. It needs existingSecret or certManager.
  clients:
    enabled: false
    # A Secret with ca.crt, tls.crt and tls.key, for the Service's name and *.NAME-peers.NAMESPACE.svc.cluster.local.
    existingSecret: ""
    # More names for cert-manager's certificate.
    extraNames: []

spread:
  # "required" leaves a pod pending rather than put it into the zone, or onto the machine, of another one.
  zones: preferred
  machines: preferred
  # Lets a pod read the zone of its machine, by a ClusterRole. Not needed where Kubernetes labels pods with their zone.
  readZoneFromNode: true

# How long a pod that is deleted waits until each of its shards has a majority without it. Then it stops anyway.
stopWaitSeconds: 120

podDisruptionBudget:
  enabled: true

service:
  type: ClusterIP
  annotations: {}

clusterDomain: cluster.local
# "[::]" where pods have IPv6 addresses.
listenAddress: 0.0.0.0

console:
  # Serves the console and the HTTP API on port 6383.
  enabled: false
  ingress:
    enabled: false
    host: ""
    className: ""
    annotations: {}
    # The Secret with the certificate of `host`. Without TLS, passwords cross the network in the clear.
    tlsSecret: ""

monitoring:
  # For the Prometheus operator.
  podMonitor:
    enabled: false
    # A Secret with `username` and `password` of a user from `weir user add NAME --monitoring`.
    loginSecret: ""
    interval: 15s
    labels: {}
  # A PrometheusRule for the metrics of the PodMonitor.
  alerts:
    enabled: false
    labels: {}
  # A ConfigMap for Grafana's sidecar.
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"

backup:
  enabled: false
  # s3://BUCKET/PATH, or file:///backups with existingClaim.
  url: ""
  schedule: "17 3 * * *"
  timeZone: Etc/UTC
  # A backup is kept while either rule wants it.
  keepLast: 7
  keepWithin: 30d
  # A Secret whose keys become variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL.
  existingSecret: ""
  # A ServiceAccount of your own to which the cloud gives access to the bucket, instead of keys.
  serviceAccountName: ""
  # A PersistentVolumeClaim, mounted at /backups.
  existingClaim: ""
  # A backup that hangs must not keep the next ones from starting.
  timeoutSeconds: 43200
  resources:
    requests:
      cpu: 100m
      memory: 256Mi

# For nodes and backups. On OpenShift, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
nodeSelector: {}
tolerations: []

# For nodes only.
nodeAffinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}
