# One pod on each of three hosts. Each writes to a volume of its own and to a shared one, and calls the service web by its name.
# Python is the host's, for lack of images.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: shared}
spec: {accessModes: [ReadWriteMany], storageClassName: ceph-files, resources: {requests: {storage: 64Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: writer}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: writer}}
  volumeClaimTemplates:
    - metadata: {name: volume}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
  template:
    metadata: {labels: {app: writer}}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: writer}}}
      securityContext: {runAsUser: 0}
      containers:
        - name: writer
          image: roost.local/pause:1.0
          command: [/usr/bin/python3, /script/writer.py, "10.77.0.1:7000", $(NODE), volume, shared, service]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          volumeMounts:
            - {name: volume, mountPath: /volume}
            - {name: shared, mountPath: /shared}
            - {name: script, mountPath: /script}
            - {name: usr, mountPath: /usr, readOnly: true}
            - {name: lib, mountPath: /lib, readOnly: true}
            - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
        - {name: shared, persistentVolumeClaim: {claimName: shared}}
        - {name: script, configMap: {name: writer}}
        - {name: usr, hostPath: {path: /usr}}
        - {name: lib, hostPath: {path: /usr/lib}}
        - {name: lib64, hostPath: {path: /usr/lib64}}
