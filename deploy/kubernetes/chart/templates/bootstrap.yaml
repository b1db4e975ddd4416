{{- /* An upgrade repeats this only if it has never run, as with a wrong image. It is not a hook, because --wait runs
       those only when the nodes are ready. It expires, because a rollback creates it again. */}}
{{- $name := .Release.Name }}
{{- $last := lookup "batch/v1" "Job" .Release.Namespace (print $name "-bootstrap-" (sub .Release.Revision 1)) }}
{{- if and .Values.bootstrap (or .Release.IsInstall (and $last (not $last.status.succeeded))) }}
apiVersion: batch/v1
kind: Job
metadata: {name: {{ $name }}-bootstrap-{{ .Release.Revision }}}
spec:
  ttlSecondsAfterFinished: 180 # Its finished pod keeps the claim from being deleted.
  template:
    metadata:
      {{- include "holdfast.metadata" (list . dict dict) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      {{- include "holdfast.beside" (dict "statefulset.kubernetes.io/pod-name" (print $name "-0")) | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        - name: bootstrap
          {{- include "holdfast.container" . | nindent 10 }}
          command: [/bin/sh, -ec]
          args:
            - |
              [ "$(date +%s)" -lt {{ now | dateModify "1h" | unixEpoch }} ] || exit 0
              until [ -d data ]; do sleep 1; done
              [ -s data.member ] || rm -f data.member
          workingDir: /var/lib/holdfast
          volumeMounts: [{name: data, mountPath: /var/lib/holdfast}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data-{{ $name }}-0}}]
{{- end }}
