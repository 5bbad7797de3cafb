# A pod with a volume of its own on Ceph. Its shell is the host's, around pause.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: keeper}
spec: {accessModes: [ReadWriteOnce], storageClassName: ceph, resources: {requests: {storage: 256Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: keeper}
spec:
  selector: {matchLabels: {app: keeper}}
  template:
    metadata: {labels: {app: keeper}}
    spec:
      securityContext: {runAsUser: 0} # it writes where only root may
      terminationGracePeriodSeconds: 1
      containers:
        - name: shell
          image: roost.local/pause:1.0
          command: [/usr/bin/sleep, infinity]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: usr, mountPath: /usr, readOnly: true}
            - {name: lib, mountPath: /lib, readOnly: true}
            - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: keeper}}
        - {name: usr, hostPath: {path: /usr}}
        - {name: lib, hostPath: {path: /usr/lib}}
        - {name: lib64, hostPath: {path: /usr/lib64}}
