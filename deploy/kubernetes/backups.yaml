# Generated from the chart by deploy/kubernetes/generate (2246273007). See README.md.
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: holdfast-backups, annotations: {helm.sh/resource-policy: keep}}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: "160Gi"}}
