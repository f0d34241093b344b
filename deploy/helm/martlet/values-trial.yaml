# Three small nodes that fit on a laptop's one-host Kubernetes.
separateHosts: false
resources:
  requests: {cpu: 50m}
  limits: {memory: 384Mi}
persistence:
  size: 2Gi
settings:
  cluster: {shards: 4}
  limits: {max-memory: 100mb}
  raft: {election-timeout: 1s}
