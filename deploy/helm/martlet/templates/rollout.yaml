{{- /*
All releases share the policies, so none may own them: Helm creates them as hooks, and Argo CD never deletes them.
A hook replaces an existing object, so it is rendered only for one that differs and that no newer chart has installed.
*/}}
{{- if .Values.rolloutPolicies }}
{{- $annotations := dict "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
{{- if include "martlet.isConnected" . }}
{{- $annotations = dict "helm.sh/hook" "pre-install,pre-upgrade" }}
{{- end }}
{{- range regexSplit "(?m)^---" (.Files.Get "files/rollout.yaml") -1 | rest }}
{{- $object := fromYaml . }}
{{- $existing := lookup $object.apiVersion $object.kind "" $object.metadata.name }}
{{- $spec := $existing.spec | default dict }}
{{- $version := dig "metadata" "annotations" "app.kubernetes.io/version" "0.0.0" $existing }}
{{- /* The merge ignores the fields that the API server has filled in. */}}
{{- if and (not (deepEqual $spec (mergeOverwrite (deepCopy $spec) $object.spec))) (ge ((semver $.Chart.Version).Compare (semver $version)) 0) }}
{{- $_ := set $object.metadata "annotations" (merge (dict "app.kubernetes.io/version" $.Chart.Version) $annotations) }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
