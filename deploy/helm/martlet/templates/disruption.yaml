# Hosts are drained one at a time: two of three nodes must be there for the cluster to work.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "martlet.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "martlet.labels" . }}
