{{- /* Refuses what the schema can't: conflicts between values, and with the state of the namespace. */}}
{{- $name := include "martlet.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $replicas := int .Values.replicas }}

{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,42}[a-z0-9])?$" $name) }}
{{- fail (printf "The name %q must start with a letter, and have at most 44 lowercase letters, digits and hyphens. Set fullnameOverride." $name) }}
{{- end }}
{{- if has $replicas (list 1 2) }}
{{- fail "replicas must be at least 3, or 0 to stop the cluster. For a small cluster, use values-trial.yaml." }}
{{- end }}
{{- if and .Values.zones.enabled (gt $replicas 3) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail "zones.enabled with more than 3 replicas needs Kubernetes 1.35, which tells a pod its zone." }}
{{- end }}
{{- if and .Values.prometheusRule.enabled (not .Values.serviceMonitor.enabled) }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled, whose labels the rules select." }}
{{- end }}
{{- if and .Values.backup.enabled (eq (empty .Values.backup.existingClaim) (empty .Values.backup.s3.path)) }}
{{- fail "backup.enabled needs exactly one of backup.existingClaim and backup.s3.path." }}
{{- end }}
{{- if and ((.Values.backup.serviceAccount).name) ((.Values.backup.serviceAccount).annotations) }}
{{- fail "Set either backup.serviceAccount.name for an existing account, or its annotations for a new one." }}
{{- end }}
{{- if and (.Values.service).loadBalancerSourceRanges (ne (toString (.Values.service).type) "LoadBalancer") }}
{{- fail "service.loadBalancerSourceRanges needs service.type=LoadBalancer." }}
{{- end }}

{{- $memory := .Values.resources.limits.memory }}
{{- $memoryBytes := include "martlet.bytes" $memory | int64 }}
{{- if lt $memoryBytes 100000000 }}
{{- fail (printf "resources.limits.memory is %s, but a node needs at least 100M." $memory) }}
{{- end }}
{{- $dataLimit := dig "limits" "max-memory" "auto" (.Values.settings | default dict) }}
{{- if and (ne (toString $dataLimit) "auto") (ge (include "martlet.bytes" $dataLimit | int64) $memoryBytes) }}
{{- fail (printf "settings.limits.max-memory (%s) must be below resources.limits.memory (%s), or the pod is killed before it refuses writes. Omit it to get a safe limit." (toJson $dataLimit) $memory) }}
{{- end }}

{{- if and .Release.IsInstall .Values.bootstrap.enabled (include "martlet.isBootstrapped" .) (not (include "martlet.hasVolumes" .)) }}
{{- fail (printf "The cluster %s was bootstrapped before, and its volumes are gone. Restore them, or allow a new, empty cluster: kubectl -n %s delete configmap %s-bootstrapped" $name $namespace $name) }}
{{- end }}

{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- $labels := .spec.selector.matchLabels | default dict }}
{{- if eq (get $labels "app.kubernetes.io/name") "martlet" }}
{{- $release := get $labels "app.kubernetes.io/instance" }}
{{- if not $release }}
{{- fail "This namespace has a cluster from the plain manifests, whose Services would select the new pods. Use another namespace, or see docs/kubernetes.md to move it to Helm." }}
{{- else if and (eq $release $.Release.Name) (ne .metadata.name $name) }}
{{- fail (printf "Renaming %s to %s would replace the cluster with an empty one. Set fullnameOverride=%s." .metadata.name $name .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A node exits when it has been removed, so a ready pod is still a member. */}}
{{- if $replicas }}
{{- range $ordinal := untilStep $replicas (lookup "apps/v1" "StatefulSet" $namespace $name | dig "spec" "replicas" 0 | int) 1 }}
{{- $pod := printf "%s-%d" $name $ordinal }}
{{- range lookup "v1" "Pod" $namespace $pod | dig "status" "conditions" list }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- fail (printf "replicas=%d would stop %s, which is still a member. First run: kubectl -n %s exec %s-0 -- martlet cluster remove %s" $replicas $pod $namespace $name $pod) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
