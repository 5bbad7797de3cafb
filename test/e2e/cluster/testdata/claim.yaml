apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: moved}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
