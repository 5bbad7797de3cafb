# A pod that mounts an export of its own host twice: directly, and through a claim. It also has a local volume.
apiVersion: v1
kind: PersistentVolume
metadata: {name: nfs}
spec:
  storageClassName: nfs
  accessModes: [ReadWriteMany]
  capacity: {storage: 1Gi}
  mountOptions: [nfsvers=4.1]
  nfs: {server: 127.0.0.1, path: /}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: nfs}
spec: {storageClassName: nfs, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: nfs}
spec:
  selector: {matchLabels: {app: nfs}}
  template:
    metadata: {labels: {app: nfs}}
    spec:
      nodeSelector: {kubernetes.io/hostname: worker-0}
      securityContext: {runAsUser: 0}
      terminationGracePeriodSeconds: 1
      containers:
        - name: shell
          image: roost.local/pause:1.0
          command: [/usr/bin/sleep, infinity]
          volumeMounts:
            - {name: direct, mountPath: /direct}
            - {name: claimed, mountPath: /claimed}
            - {name: data, mountPath: /data}
            - {name: usr, mountPath: /usr, readOnly: true}
            - {name: lib, mountPath: /lib, readOnly: true}
            - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
        - {name: direct, nfs: {server: 127.0.0.1, path: /}}
        - {name: claimed, persistentVolumeClaim: {claimName: nfs}}
        - {name: usr, hostPath: {path: /usr}}
        - {name: lib, hostPath: {path: /usr/lib}}
        - {name: lib64, hostPath: {path: /usr/lib64}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
