{{- /*
All releases share the policies, so none may own them: Helm creates the missing ones as hooks, and Argo CD never deletes them.
*/}}
{{- if .Values.rolloutPolicies }}
{{- $annotations := dict "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
{{- if include "martlet.isConnected" . }}
{{- $annotations = dict "helm.sh/hook" "pre-install,pre-upgrade" }}
{{- end }}
{{- range regexSplit "(?m)^---" (.Files.Get "files/rollout.yaml") -1 | rest }}
{{- $object := fromYaml . }}
{{- if not (lookup $object.apiVersion $object.kind "" $object.metadata.name) }}
{{- $_ := set $object.metadata "annotations" $annotations }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
