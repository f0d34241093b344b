{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "martlet.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ include "martlet.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ include "martlet.labels" . }}
    - from:
        - podSelector:
            matchLabels: {{ include "martlet.jobLabels" . }}
      ports: [{port: 7000}, {port: 7081}]
    {{- /* A rule with an empty `from` would admit everything. */}}
    {{- with .Values.networkPolicy.clients }}
    - from: {{ toJson . }}
      ports:
        {{- range include "martlet.clientPorts" $ | fromYamlArray }}
        - {port: {{ .port }}}
        {{- end }}
        {{- if $.Values.proxy.enabled }}
        - {port: 17000}
        {{- end }}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - from: {{ toJson . }}
      ports: [{port: 7081}]
    {{- end }}
{{- end }}
