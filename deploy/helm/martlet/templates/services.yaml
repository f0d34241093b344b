# Gives each node its name, such as martlet-0.martlet. They need each other's before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "martlet.metadata" (list . "") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "martlet.labels" . }}
  ports:
    {{- range include "martlet.clientPorts" . | fromYamlArray }}
    - {name: {{ .name }}, port: {{ .port }}}
    {{- end }}
    - {name: peer, port: 17000}
    - {name: peer-udp, port: 17000, protocol: UDP}
    - {name: metrics, port: 7081}
---
# Where clients begin: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "martlet.metadata" (list . "-client") | nindent 2 }}
  {{- with (.Values.service).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- with (.Values.service).type }}
  type: {{ . }}
  {{- end }}
  {{- with (.Values.service).loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{ include "martlet.labels" . }}
  ports:
    {{- range include "martlet.clientPorts" . | fromYamlArray }}
    - {name: {{ .name }}, port: {{ .port }}}
    {{- end }}
