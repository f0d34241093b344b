{{- if .Values.proxy.enabled }}
{{- $name := include "martlet.name" . }}
{{- $domain := printf "%s.%s.svc" $name .Release.Namespace }}
# A strategic merge patch that adds the sidecar to a Deployment, StatefulSet or DaemonSet.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "martlet.metadata" (list . "-proxy") | nindent 2 }}
data:
  patch: |
    spec:
      template:
        spec:
          {{- with .Values.imagePullSecrets }}
          imagePullSecrets: {{ toJson . }}
          {{- end }}
          initContainers:
            - name: martlet-proxy
              {{- include "martlet.image" . | nindent 14 }}
              args: [proxy]
              # Starts before the application and stops after it.
              restartPolicy: Always
              env:
                - name: MARTLET_CLUSTER_SEEDS
                  value: {{ $name }}-0.{{ $domain }}:17000,{{ $name }}-1.{{ $domain }}:17000,{{ $name }}-2.{{ $domain }}:17000
                - {name: MARTLET_LISTEN_PLAIN, value: "127.0.0.1:6379"}
                - {name: MARTLET_LISTEN_METRICS, value: "[::]:7082"}
                - {name: MARTLET_PROXY_SECRET, value: "file:/run/secrets/martlet/proxy-secret"}
                - {name: MARTLET_SECURITY_PASSWORD, value: "file:/run/secrets/martlet/password"}
                {{- /* A proxy ignores the variables that only nodes use. */}}
                {{- include "martlet.variables" (list "MARTLET" .Values.settings) | replace "\n" (nindent 16 "") }}
              ports:
                - {name: martlet-metrics, containerPort: 7082}
              startupProbe:
                httpGet: {path: /readyz, port: 7082}
                periodSeconds: 1
                failureThreshold: 300
              livenessProbe:
                httpGet: {path: /livez, port: 7082}
                timeoutSeconds: 5
              resources: {{ toJson .Values.proxy.resources }}
              {{- include "martlet.containerSecurity" . | nindent 14 }}
                runAsNonRoot: true
                seccompProfile: {type: RuntimeDefault}
              volumeMounts:
                - {name: martlet-proxy, mountPath: /run/secrets/martlet, readOnly: true}
          volumes:
            # Without the cluster secret. Only the sidecar mounts it.
            - name: martlet-proxy
              secret:
                secretName: {{ include "martlet.secretName" . }}
                items:
                  - {key: proxy-secret, path: proxy-secret}
                  - {key: password, path: password}
{{- end }}
