# Hosts are drained one at a time: two of three nodes must be there for the cluster to work.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: martlet
  labels: {app.kubernetes.io/name: martlet}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: martlet}
