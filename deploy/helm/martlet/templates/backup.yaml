{{- define "martlet.backupStep" -}}
command: [sh, -c, {{ include "martlet.literal" (.Files.Get "files/martlet-backup") }}, martlet-backup]
resources: {{ toJson .Values.backup.resources }}
{{ include "martlet.containerSecurity" . }}
env:
  - {name: BACKUP_DIRECTORY, value: /backups}
  - {name: TMPDIR, value: /backups}
  - {name: BACKUP_PREFIX, value: "{{ .Release.Namespace }}_{{ include "martlet.name" . }}"}
  - {name: BACKUP_KEEP, value: {{ include "martlet.literal" .Values.backup.keep }}}
  {{- with .Values.backup.s3.path }}
  - {name: BACKUP_REMOTE, value: {{ include "martlet.literal" (print ":s3:" .) }}}
  {{- end }}
{{- end }}

{{/* A step that connects to the cluster. Takes a list of the context and the step's name. */}}
{{- define "martlet.backupContainer" -}}
{{- $step := last . }}
{{- with first . -}}
- name: {{ $step }}
  {{- include "martlet.image" . | nindent 2 }}
  {{- include "martlet.backupStep" . | nindent 2 }}
  args:
    - {{ $step }}
    - --connect={{ include "martlet.name" . }}-client.{{ .Release.Namespace }}.svc:7000
    - --password-file=/run/secrets/martlet/password
    {{- if .Values.tls.enabled }}
    - --cacert=/run/secrets/tls/ca.crt
    {{- if .Values.tls.authClients }}
    - --cert=/run/secrets/tls/tls.crt
    - --key=/run/secrets/tls/tls.key
    {{- end }}
    {{- end }}
  volumeMounts:
    - {name: backups, mountPath: /backups}
    - {name: secrets, mountPath: /run/secrets/martlet, readOnly: true}
    {{- if .Values.tls.enabled }}
    - {name: tls, mountPath: /run/secrets/tls, readOnly: true}
    {{- end }}
{{- end }}
{{- end }}

{{- if .Values.backup.enabled }}
{{- $s3 := .Values.backup.s3 }}
{{- $account := (.Values.backup.serviceAccount).name }}
{{- with (.Values.backup.serviceAccount).annotations }}
{{- $account = print (include "martlet.name" $) "-backup" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "martlet.metadata" (list $ "-backup") | nindent 2 }}
  annotations: {{ toJson . }}
---
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "martlet.metadata" (list . "-backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  timeZone: {{ quote .Values.backup.timeZone }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int .Values.backup.timeoutSeconds }}
      template:
        metadata:
          labels: {{ include "martlet.jobLabels" . }}
        spec:
          restartPolicy: Never
          {{- with $account }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          automountServiceAccountToken: false
          {{- include "martlet.podDefaults" . | nindent 10 }}
          {{ if $s3.path }}initContainers{{ else }}containers{{ end }}:
            {{- include "martlet.backupContainer" (list . (empty $s3.path | ternary "run" "take")) | nindent 12 }}
          {{- if $s3.path }}
            - name: upload
              image: {{ quote $s3.rcloneImage }}
              {{- include "martlet.backupStep" . | nindent 14 }}
                - {name: RCLONE_CONFIG, value: /dev/null}
                - {name: RCLONE_S3_NO_CHECK_BUCKET, value: "true"}
                - {name: RCLONE_S3_PROVIDER, value: {{ include "martlet.literal" ($s3.provider | default (ternary "AWS" "Other" (empty $s3.endpoint))) }}}
                - {name: RCLONE_S3_ENDPOINT, value: {{ include "martlet.literal" $s3.endpoint }}}
                - {name: RCLONE_S3_REGION, value: {{ include "martlet.literal" $s3.region }}}
                {{- if and $account (not $s3.existingSecret) }}
                - {name: RCLONE_S3_ENV_AUTH, value: "true"}
                {{- else }}
                {{- range list "ACCESS_KEY_ID" "SECRET_ACCESS_KEY" }}
                - name: RCLONE_S3_{{ . }}
                  valueFrom:
                    secretKeyRef:
                      name: {{ required "backup.s3.path needs backup.s3.existingSecret or backup.serviceAccount." $s3.existingSecret | quote }}
                      key: AWS_{{ . }}
                {{- end }}
                {{- end }}
              args: [upload]
              volumeMounts:
                - {name: backups, mountPath: /backups}
          containers:
            {{- include "martlet.backupContainer" (list . "record") | nindent 12 }}
          {{- end }}
          volumes:
            - name: backups
              {{- if $s3.path }}
              emptyDir: {}
              {{- else }}
              persistentVolumeClaim: {claimName: {{ quote .Values.backup.existingClaim }}}
              {{- end }}
            - name: secrets
              secret:
                secretName: {{ include "martlet.secretName" . }}
                defaultMode: 0440
                items: [{key: password, path: password}]
            {{- if .Values.tls.enabled }}
            - name: tls
              secret:
                secretName: {{ quote .Values.tls.existingSecret }}
                defaultMode: 0440
                {{- if not .Values.tls.authClients }}
                items: [{key: ca.crt, path: ca.crt}]
                {{- end }}
            {{- end }}
{{- end }}
