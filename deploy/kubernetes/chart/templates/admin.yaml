{{- $name := print .Release.Name "-admin" -}}
# The CLI with all permissions, the backups and the archive. This pod also starts while the cluster is down.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}, labels: {app: {{ $name }}}}
spec:
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      {{- include "holdfast.metadata" (list . (dict "app" $name) (dict "kubectl.kubernetes.io/default-container" "admin")) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      containers:
        - name: admin
          {{- include "holdfast.cli" . | nindent 10 }}
            - {name: archive, mountPath: /srv}
            - {name: backups, mountPath: /backups}
            - {name: tmp, mountPath: /tmp}
            - {name: metrics, mountPath: /etc/metrics, readOnly: true}
          command: [/bin/sh, -c]
          args:
            - |
              trap exit TERM
              allow_metrics() {
                {{- .Files.Get "scripts/metrics.sh" | trimPrefix "# shellcheck shell=sh" | trim | nindent 16 }}
              }
              allow_metrics /etc/metrics/token &
              while sleep 1h; do [ ! -d /srv/archive ] || holdfast archive verify /srv/archive; sleep 23h; done &
              wait
        {{- if .Values.archive.enabled }}
        - name: archiver
          {{- include "holdfast.cli" . | nindent 10 }}
            - {name: archive, mountPath: /srv}
          command: [holdfast, archive, run, /srv/archive, {{ print "--keep=" (include "holdfast.text" .Values.archive.keep) | quote }}]
        {{- end }}
      volumes:
        {{- include "holdfast.credentials" . | nindent 8 }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ .Release.Name }}-backups}}
        - {name: tmp, emptyDir: {}}
        - {name: metrics, secret: {secretName: {{ .Release.Name }}-metrics, defaultMode: 0440, optional: true}}
  volumeClaimTemplates:
    - metadata: {name: archive}
      spec:
        {{- include "holdfast.claim" .Values.archive | nindent 8 }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: {{ .Release.Name }}-backup}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          {{- include "holdfast.metadata" (list . dict dict) | nindent 10 }}
        spec:
          {{- include "holdfast.pod" . | nindent 10 }}
          {{- include "holdfast.beside" (dict "app" $name) | nindent 10 }}
          restartPolicy: OnFailure
          containers:
            - name: backup
              {{- include "holdfast.cli" . | nindent 14 }}
                - {name: backups, mountPath: /backups}
              {{- include "holdfast.script" (.Files.Get "scripts/backup.sh") | nindent 14 }}
              workingDir: /backups
          volumes:
            {{- include "holdfast.credentials" . | nindent 12 }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ .Release.Name }}-backups}}
