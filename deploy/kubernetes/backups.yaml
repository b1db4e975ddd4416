# Generated from the chart by deploy/kubernetes/generate (3089492551). See README.md.
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: holdfast-backups, annotations: {helm.sh/resource-policy: keep}}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: "160Gi"}}
