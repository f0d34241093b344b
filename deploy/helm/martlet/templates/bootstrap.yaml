{{- /*
Runs `martlet cluster init` at most once, however often a rollback, a reinstallation or Argo CD creates this Job.
Each pod of the Job is an attempt. The first writes its UID to an immutable ConfigMap, which belongs to no release and outlives
the volumes. Only the attempt that is named there may bootstrap.

A post-install hook would deadlock under --wait, because no node is ready before the bootstrap.
kubectl's image has no shell, so each step is a container.
*/}}
{{- define "martlet.bootstrapStep" -}}
{{- $record := print (include "martlet.name" .) "-bootstrapped" -}}
env:
  - {name: HOME, value: /work}
  - {name: RECORD, value: {{ $record }}}
  - name: ATTEMPT
    valueFrom: {fieldRef: {fieldPath: metadata.uid}}
  - name: RECORDED
    valueFrom: {configMapKeyRef: {name: {{ $record }}, key: attempt, optional: {{ .isBeforeRecord }}}}
resources:
  requests: {cpu: 10m, memory: 64Mi}
  limits: {cpu: 500m, memory: 256Mi}
{{ include "martlet.containerSecurity" . }}
volumeMounts:
  - {name: work, mountPath: /work}
{{- end }}

{{- define "martlet.bootstrapPod" -}}
{{- $name := include "martlet.name" . -}}
{{- $before := dict "Values" .Values "Release" .Release "isBeforeRecord" true -}}
{{- $after := dict "Values" .Values "Release" .Release "isBeforeRecord" false -}}
metadata:
  labels: {{ include "martlet.jobLabels" . }}
spec:
  # A retry must be a new attempt.
  restartPolicy: Never
  serviceAccountName: {{ $name }}-bootstrap
  {{- include "martlet.podDefaults" . | nindent 2 }}
  initContainers:
    - name: prepare
      {{- include "martlet.image" . | nindent 6 }}
      command: [sh, -c, {{ include "martlet.literal" (.Files.Get "files/bootstrap-prepare.sh") }}, prepare]
      # All nodes, so that the first placement uses all zones.
      args:
        {{- range until (int .Values.replicas) }}
        - {{ $name }}-{{ . }}.{{ $name }}.{{ $.Release.Namespace }}.svc
        {{- end }}
      {{- include "martlet.bootstrapStep" $before | nindent 6 }}
    - name: record
      image: {{ quote .Values.bootstrap.kubectlImage }}
      # Unlike `create`, server-side apply can be authorized for a single name.
      args: [apply, --server-side, --validate=false, --filename=/work/record.yaml]
      {{- include "martlet.bootstrapStep" $before | nindent 6 }}
  containers:
    - name: init
      image: {{ quote .Values.bootstrap.kubectlImage }}
      args: [exec, {{ $name }}-0, --container=martlet, --, sh, -c,
        {{ include "martlet.literal" (.Files.Get "files/bootstrap-init.sh") }}, init, $(ATTEMPT), $(RECORDED)]
      {{- include "martlet.bootstrapStep" $after | nindent 6 }}
  volumes:
    - {name: work, emptyDir: {}}
{{- end }}

{{- if and .Values.bootstrap.enabled (int .Values.replicas) (not (include "martlet.isBootstrapped" .)) }}
{{- $name := include "martlet.name" . }}
{{- $pod := include "martlet.bootstrapPod" . }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A Job's template is immutable, so another template needs another name. */}}
  {{- include "martlet.metadata" (list . (print "-bootstrap-" (sha256sum $pod | trunc 8))) | nindent 2 }}
spec:
  template: {{- $pod | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "martlet.metadata" (list . "-bootstrap") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "martlet.metadata" (list . "-bootstrap") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-bootstrapped], verbs: [get, create, patch]}
  - {apiGroups: [""], resources: [pods], resourceNames: [{{ $name }}-0], verbs: [get]}
  - {apiGroups: [""], resources: [pods/exec], resourceNames: [{{ $name }}-0], verbs: [get, create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "martlet.metadata" (list . "-bootstrap") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-bootstrap}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-bootstrap, namespace: {{ quote .Release.Namespace }}}
{{- end }}
