# A pod with two local volumes. The claims have no class, so they get the default one.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: local}
spec:
  selector: {matchLabels: {app: local}}
  template:
    metadata: {labels: {app: local}}
    spec:
      securityContext: {runAsUser: 0}
      terminationGracePeriodSeconds: 1
      containers:
        - name: shell
          image: roost.local/pause:1.0
          command: [/usr/bin/sleep, infinity]
          volumeDevices: [{name: raw, devicePath: /dev/raw}]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: usr, mountPath: /usr, readOnly: true}
            - {name: lib, mountPath: /lib, readOnly: true}
            - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
        - {name: usr, hostPath: {path: /usr}}
        - {name: lib, hostPath: {path: /usr/lib}}
        - {name: lib64, hostPath: {path: /usr/lib64}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
    - metadata: {name: raw}
      spec: {accessModes: [ReadWriteOncePod], volumeMode: Block, resources: {requests: {storage: 16Mi}}}
