{{- $name := include "martlet.name" . }}
{{- $memory := .Values.resources.limits.memory }}
{{- $mebibytes := div (include "martlet.bytes" $memory) 1048576 }}
{{- $users := (.Values.acl).existingSecret }}
{{- $annotations := ternary dict (dict "prometheus.io/scrape" "true" "prometheus.io/port" "7081") .Values.serviceMonitor.enabled -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "martlet.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ quote $name }}
  replicas: {{ int .Values.replicas }}
  # No pod is ready without a quorum, so OrderedReady would never get past the first one.
  podManagementPolicy: Parallel
  {{- if eq .Values.updateStrategy "OnDelete" }}
  updateStrategy: {type: OnDelete}
  {{- else }}
  # One pod at a time; rollout.yaml makes it wait for all the others. With an explicit partition, a pod that you delete
  # during a rollout returns with the new template.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  minReadySeconds: 5
  selector:
    matchLabels: {{ include "martlet.labels" . }}
  template:
    metadata:
      # Scrape jobs that copy pod labels get job="martlet", which the alerts expect.
      labels: {{- merge (include "martlet.labels" . | fromYaml) .Values.podLabels (dict "job" "martlet") | toYaml | nindent 8 }}
      {{- with merge dict .Values.podAnnotations $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "martlet.podDefaults" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      # Time for a node that stops to transfer leadership.
      terminationGracePeriodSeconds: 45
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a control plane counts as an empty host, and no worker may take a second pod.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{ include "martlet.labels" . }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          {{- if .Values.zones.enabled }}
          whenUnsatisfiable: DoNotSchedule
          minDomains: 3
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{ include "martlet.labels" . }}
      {{- if or .Values.separateHosts .Values.nodeAffinity }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        {{- if .Values.separateHosts }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "martlet.labels" . }}
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      containers:
        - name: martlet
          {{- include "martlet.image" . | nindent 10 }}
          {{- if or $users .Values.parameters }}
          args:
            - serve
            {{- if $users }}
            - --aclfile
            - /run/secrets/acl/users.acl
            {{- end }}
            {{- range $parameter, $value := .Values.parameters }}
            - --{{ $parameter }}
            {{- /* YAML reads a bare yes or no as a boolean. */}}
            - {{ include "martlet.literal" (kindIs "bool" $value | ternary (ternary "yes" "no" (eq (toJson $value) "true")) $value) }}
            {{- end }}
          {{- end }}
          ports:
            {{- range include "martlet.clientPorts" . | fromYamlArray }}
            - {name: {{ .name }}, containerPort: {{ .port }}}
            {{- end }}
            - {name: peer, containerPort: 17000}
            - {name: peer-udp, containerPort: 17000, protocol: UDP}
            - {name: metrics, containerPort: 7081}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: MARTLET_ADVERTISE_HOST, value: $(POD_NAME).{{ $name }}.$(POD_NAMESPACE).svc}
            - {name: MARTLET_NODE_NAME, value: $(POD_NAME)}
            {{- if and .Values.zones.enabled (semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version) }}
            - name: MARTLET_NODE_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- if .Values.sentinel.enabled }}
            - {name: MARTLET_LISTEN_SENTINEL, value: "[::]:26379"}
            {{- if ne .Values.sentinel.masterName "mymaster" }}
            - {name: MARTLET_SENTINEL_MASTER_NAME, value: {{ quote .Values.sentinel.masterName }}}
            {{- end }}
            {{- if .Values.sentinel.auth }}
            - {name: MARTLET_SENTINEL_PASSWORD, value: "file:/run/secrets/martlet/sentinel-password"}
            {{- end }}
            - {name: MARTLET_LISTEN_REPLICA, value: {{ ternary "[::]:6380" "off" .Values.sentinel.replicaReads | quote }}}
            {{- end }}
            # The nodes that bootstrap the cluster. It stays like this when there are more replicas later.
            - name: MARTLET_CLUSTER_SEEDS
              value: "{{ $name }}-0.{{ $name }}.$(POD_NAMESPACE).svc:17000,\
                {{ $name }}-1.{{ $name }}.$(POD_NAMESPACE).svc:17000,\
                {{ $name }}-2.{{ $name }}.$(POD_NAMESPACE).svc:17000"
            # Empty nodes wait for `martlet cluster init`, so lost volumes never become an empty cluster.
            - {name: MARTLET_CLUSTER_BOOTSTRAP, value: manual}
            - {name: MARTLET_CLUSTER_SECRET, value: "file:/run/secrets/martlet/secret"}
            - {name: MARTLET_SECURITY_PASSWORD, value: "file:/run/secrets/martlet/password"}
            {{- if .Values.proxy.enabled }}
            - {name: MARTLET_PROXY_SECRET, value: "file:/run/secrets/martlet/proxy-secret"}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: MARTLET_TLS_MODE, value: {{ .Values.tls.mode }}}
            - {name: MARTLET_TLS_CERT_FILE, value: /run/secrets/tls/tls.crt}
            - {name: MARTLET_TLS_KEY_FILE, value: /run/secrets/tls/tls.key}
            {{- if .Values.tls.authClients }}
            - {name: MARTLET_TLS_CA_CERT_FILE, value: /run/secrets/tls/ca.crt}
            {{- end }}
            {{- end }}
            # For commands such as `martlet backup --out -`: the root file system is read-only.
            - {name: TMPDIR, value: /data}
            {{- if not (hasKey (.Values.settings.limits | default dict) "max-memory") }}
            # The data memory limit, within the memory limit below. The process needs the rest: docs/capacity.md, Memory.
            - {name: MARTLET_LIMITS_MAX_MEMORY, value: {{ min (div (mul $mebibytes 600) 1024) (sub $mebibytes 256) | max (div $mebibytes 4) }}mb}
            {{- end }}
            {{- include "martlet.variables" (list "MARTLET" .Values.settings) | replace "\n" (nindent 12 "") }}
          # A node that starts replays its WAL first, which may take a while.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            # By then nobody is sent here any more.
            preStop:
              exec: {command: [sleep, "5"]}
          resources: {{- merge (deepCopy .Values.resources) (dict "requests" (dict "memory" $memory)) | toYaml | nindent 12 }}
          {{- include "martlet.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /run/secrets/martlet, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /run/secrets/tls, readOnly: true}
            {{- end }}
            {{- if $users }}
            - {name: acl, mountPath: /run/secrets/acl, readOnly: true}
            {{- end }}
      volumes:
        - name: secrets
          secret: {secretName: {{ include "martlet.secretName" . }}, defaultMode: 0440}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ required "tls.enabled needs tls.existingSecret." .Values.tls.existingSecret | quote }}, defaultMode: 0440}
        {{- end }}
        {{- with $users }}
        - name: acl
          secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: users.acl, path: users.acl}]}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{ include "martlet.labels" . }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
