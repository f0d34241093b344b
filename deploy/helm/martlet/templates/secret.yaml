{{- /*
The Secret is a hook, rendered only while it doesn't exist. Helm doesn't manage a hook's resources afterwards, so no upgrade,
rollback or uninstall changes it, and rotated values stay.
*/}}
{{- $name := .Values.auth.existingSecret | default (include "martlet.name" .) }}
{{- $needed := dict "password" true "secret" true "proxy-secret" .Values.proxy.enabled "sentinel-password" (and .Values.sentinel.enabled .Values.sentinel.auth) }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $create := printf "kubectl -n %s create secret generic %s" .Release.Namespace $name }}
{{- range $key, $isNeeded := $needed }}
{{- if $isNeeded }}
{{- $create = printf "%s --from-literal=%s=$(openssl rand -hex 32)" $create $key }}
{{- if and $existing (not (dig "data" $key "" $existing)) }}
{{- fail (printf "The Secret %s lacks the key %s." $name $key) }}
{{- end }}
{{- end }}
{{- end }}

{{- with (.Values.acl).existingSecret }}
{{- $users := lookup "v1" "Secret" $.Release.Namespace . }}
{{- if and $users (not (hasKey ($users.data | default dict) "users.acl")) }}
{{- fail (printf "The Secret %s lacks the key users.acl." .) }}
{{- end }}
{{- end }}

{{- if not (or $existing .Values.auth.existingSecret) }}
{{- if not (include "martlet.isConnected" .) }}
{{- fail (printf "Without access to the cluster (helm template, Argo CD), each rendering would generate other secrets. Use --dry-run=server, or set auth.existingSecret=%s after: %s" $name $create) }}
{{- end }}
{{- if include "martlet.hasVolumes" . }}
{{- fail (printf "The cluster has volumes, but its Secret %s is missing. Restore it, or set auth.existingSecret. To change the credentials instead, run this and restart all pods together: %s" $name $create) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "martlet.metadata" (list . "") | nindent 2 }}
  annotations: {helm.sh/hook: "pre-install,pre-upgrade"}
data:
  {{- range $key, $_ := $needed }}
  {{ $key }}: {{ randAlphaNum 48 | b64enc }}
  {{- end }}
{{- end }}
