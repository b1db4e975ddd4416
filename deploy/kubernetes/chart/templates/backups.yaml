apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: {{ .Release.Name }}-backups, annotations: {helm.sh/resource-policy: keep}}
spec:
  {{- include "holdfast.claim" .Values.backup | nindent 2 }}
