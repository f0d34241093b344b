# docs/kubernetes.md explains these options.

# The prefix of all names. Default: the release name, followed by "-martlet" unless it contains that word. Fixed at installation.
fullnameOverride: ""

# The image is in no public registry: build deploy/Containerfile and push it to yours.
image:
  repository: martlet
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of nodes: at least 3, or 0 to stop the cluster. Run `martlet cluster remove` before you lower it.
replicas: 3

resources:
  requests: {cpu: "1"}
  # In Mi, Gi, M or G; also the default request. Data may use 600 MiB of each GiB, leaving at least 256 MiB,
  # unless settings.limits.max-memory is set.
  limits: {memory: 1Gi}

# Fixed at installation.
persistence:
  size: 10Gi
  storageClass: ""

# Settings of docs/reference/configuration.md, nested as in the TOML file. For example: {journal: {retention: 24h}}
settings: {}
# Parameters of CONFIG SET, applied whenever a node starts. For example: {notify-keyspace-events: Ex, timeout: 300}
parameters: {}

auth:
  # A Secret with the keys `password` and `secret`, plus `proxy-secret` and `sentinel-password` for those options.
  # Default: the chart generates one. Required with `helm template` and Argo CD.
  existingSecret: ""

acl:
  # A Secret whose key `users.acl` has lines such as "user shop on >PASSWORD ~shop:* +@all". Read whenever a node starts.
  existingSecret: ""

# The Service for clients.
service:
  type: ClusterIP
  annotations: {}
  loadBalancerSourceRanges: []

bootstrap:
  # Run `martlet cluster init` from a Job, at most once. Disable this if you run the command yourself.
  enabled: true
  kubectlImage: registry.k8s.io/kubectl:v1.34.3

# Install the cluster-wide admission policies that keep the quorum during rollouts, and update outdated ones.
rolloutPolicies: true
# RollingUpdate is safe only with those policies. Without them, choose OnDelete.
updateStrategy: RollingUpdate

# Never put two nodes on one host, even during a drain. Needs a host for each node.
separateHosts: true
zones:
  # Require an even spread over at least three zones. From Kubernetes 1.35, also set node.zone.
  enabled: false

tls:
  enabled: false
  # A Secret with the keys tls.crt, tls.key and ca.crt.
  existingSecret: ""
  # "allowed" also accepts plaintext.
  mode: required
  # Require client certificates that ca.crt has signed.
  authClients: false

sentinel:
  # Open port 26379.
  enabled: false
  masterName: mymaster
  # Require the Secret's `sentinel-password` on that port.
  auth: false
  # Also open the read-only port 6380, which Sentinel clients see as a replica. StackExchange.Redis needs it.
  replicaReads: true

proxy:
  # Accept proxies, and publish a patch that adds the sidecar to an application.
  enabled: false
  resources:
    requests: {cpu: 100m, memory: 64Mi}

backup:
  enabled: false
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  # The number of backups to keep.
  keep: 7
  # A backup is abandoned after this time, so that the next one can start.
  timeoutSeconds: 21600
  # With prometheusRule: alert when the last successful backup is older than this.
  alertAfterHours: 26
  # The destination is either this PersistentVolumeClaim or s3.path.
  existingClaim: ""
  s3:
    # BUCKET or BUCKET/PREFIX. The bucket must exist.
    path: ""
    # Default: AWS.
    endpoint: ""
    region: ""
    # rclone's name for the service, such as Minio or Cloudflare. Default: AWS, or Other with an endpoint.
    provider: ""
    # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Default: the cloud identity of backup.serviceAccount.
    existingSecret: ""
    rcloneImage: docker.io/rclone/rclone:1.73.3
  # Name an existing ServiceAccount for the backups' pods, or give the annotations of one that the chart creates.
  serviceAccount:
    name: ""
    annotations: {}
  resources:
    requests: {cpu: 100m, memory: 128Mi}

# Both need the Prometheus Operator. Set the labels that your Prometheus selects.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

networkPolicy:
  enabled: false
  # NetworkPolicy peers that may reach the client ports. Default: all pods of the namespace.
  clients:
    - podSelector: {}
  # Peers that may reach the metrics port. Default: all namespaces.
  monitoring:
    - namespaceSelector: {}

# For the nodes' pods.
podLabels: {}
podAnnotations: {}
nodeAffinity: {}
priorityClassName: ""
# An existing ServiceAccount. Its token is not mounted.
serviceAccountName: ""

# For all pods, including those of Jobs.
nodeSelector: {}
tolerations: []
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
