{{- define "martlet.name" -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-martlet") (contains "martlet" .Release.Name)) }}
{{- end }}

{{- define "martlet.secretName" -}}
{{ .Values.auth.existingSecret | default (include "martlet.name" .) | quote }}
{{- end }}

{{- define "martlet.image" -}}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* Also the nodes' selector and their volumes' labels, which are immutable. */}}
{{- define "martlet.labels" -}}
{app.kubernetes.io/name: martlet, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{/* Services, the disruption budget and the rollout policies must not select a Job's pod. */}}
{{- define "martlet.jobLabels" -}}
{app.kubernetes.io/name: martlet-job, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{/* Takes a list of the root context and a suffix for the name. */}}
{{- define "martlet.metadata" -}}
{{- $root := first . -}}
name: {{ print (include "martlet.name" $root) (last .) | quote }}
namespace: {{ quote $root.Release.Namespace }}
labels: {{ include "martlet.labels" $root }}
{{- end }}

{{- define "martlet.clientPorts" -}}
- {name: plain, port: 6379}
- {name: cluster, port: 7000}
{{- if .Values.sentinel.enabled }}
- {name: sentinel, port: 26379}
{{- if .Values.sentinel.replicaReads }}
- {name: replica, port: 6380}
{{- end }}
{{- end }}
{{- end }}

{{- define "martlet.podDefaults" -}}
# Variables that Kubernetes makes for services would look like settings.
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "martlet.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A string for `env` or `command`, in which Kubernetes would expand $(NAME). JSON keeps large numbers out of exponent form. */}}
{{- define "martlet.literal" -}}
{{ ternary . (toJson .) (kindIs "string" .) | replace "$" "$$" | toJson }}
{{- end }}

{{/* Takes a list of a variable name and a setting's value or a section of settings. */}}
{{- define "martlet.variables" }}
{{- $name := first . }}
{{- if kindIs "map" (last .) }}
{{- range $key, $value := last . }}
{{- include "martlet.variables" (list (print $name "_" ($key | upper | replace "-" "_")) $value) }}
{{- end }}
{{- else }}
- {name: {{ $name }}, value: {{ include "martlet.literal" (last .) }}}
{{- end }}
{{- end }}

{{/* The bytes of a Kubernetes quantity such as 1.5Gi, or of a setting such as 8gb. */}}
{{- define "martlet.bytes" -}}
{{- $text := ternary . (toJson .) (kindIs "string" .) | lower }}
{{- $units := dict "" 1 "b" 1 "k" 1000 "m" 1000000 "g" 1000000000 "kb" 1024 "mb" 1048576 "gb" 1073741824 "mi" 1048576 "gi" 1073741824 }}
{{- mulf (regexFind "^[0-9.]+" $text) (get $units (regexFind "[a-z]*$" $text)) | int64 }}
{{- end }}

{{/* Empty under `helm template`, where every lookup finds nothing. An API server returns a list even if it has no items. */}}
{{- define "martlet.isConnected" -}}
{{ if lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{- define "martlet.hasVolumes" -}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if regexMatch (printf "^data-%s-[0-9]+$" (include "martlet.name" $)) .metadata.name }}true{{ end }}
{{- end }}
{{- end }}

{{- define "martlet.isBootstrapped" -}}
{{ if lookup "v1" "ConfigMap" .Release.Namespace (print (include "martlet.name" .) "-bootstrapped") }}true{{ end }}
{{- end }}
