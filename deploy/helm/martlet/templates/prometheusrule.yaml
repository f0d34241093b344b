{{- if .Values.prometheusRule.enabled }}
{{- $name := include "martlet.name" . }}
{{- $namespace := printf "namespace=%q" .Release.Namespace }}
{{- $labels := dict "namespace" .Release.Namespace "service" $name }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (include "martlet.labels" . | fromYaml) .Values.prometheusRule.labels | toJson }}
spec:
  groups:
    - name: martlet
      rules:
        {{- /* Restricts each metric to this release, or a proxy's to the namespace. */}}
        {{- range (first (.Files.Get "files/alerts.yml" | fromYaml).groups).rules }}
        {{- $expr := regexReplaceAll `\b(up|martlet_\w+|process_\w+)\b` .expr (printf "${1}{%s,service=%q}" $namespace $name) }}
        {{- $expr = regexReplaceAll `(martlet_proxy_\w+)\{[^}]*\}` $expr (printf "${1}{%s}" $namespace) | replace "}{" "," }}
        {{- /* The CronJob's rule below also fires if no backup has ever succeeded. */}}
        {{- if not (and $.Values.backup.enabled (eq .alert "MartletBackupOverdue")) }}
        - {{ merge (dict "expr" $expr "labels" (deepCopy $labels)) . | toJson }}
        {{- end }}
        {{- end }}
        # The following rules need kube-state-metrics.
        - alert: MartletNodesShareHost
          expr: count by (node) (max by (node, pod) (kube_pod_info{ {{- $namespace }},created_by_name="{{ $name }}",node!=""})) > 1
          for: 30m
          labels: {{ merge (dict "severity" "warning") $labels | toJson }}
          annotations:
            summary: {{ quote "{{ $value }} nodes run on the host {{ $labels.node }}" }}
            description: A failure of that host can lose quorum. Provide a host for each node, and set separateHosts.
        {{- if .Values.backup.enabled }}
        {{- $cronJob := printf "{%s,cronjob=\"%s-backup\"}" $namespace $name }}
        - alert: MartletBackupOverdue
          expr: >-
            time() - (max(kube_cronjob_status_last_successful_time{{ $cronJob }}) or max(kube_cronjob_created{{ $cronJob }}))
            > {{ int .Values.backup.alertAfterHours }} * 3600
          labels: {{ merge (dict "severity" "warning") $labels | toJson }}
          annotations:
            summary: {{ quote "No backup has succeeded for {{ $value | humanizeDuration }}" }}
            description: Read the logs of the last Job of the CronJob {{ $name }}-backup. Earlier backups are kept.
        {{- end }}
{{- end }}
