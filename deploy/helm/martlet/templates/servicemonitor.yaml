{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "martlet.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (include "martlet.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  # The alerts expect job="martlet".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{ include "martlet.labels" . }}
  endpoints:
    # Only the headless Service has this port. It also lists unready pods.
    - port: metrics
      interval: {{ quote .Values.serviceMonitor.interval }}
      honorLabels: true
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
