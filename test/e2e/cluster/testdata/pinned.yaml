# A pod on the host HOST that writes to the claim moved. Kubernetes never evicts it, so it outlives the loss of its volume.
apiVersion: v1
kind: Pod
metadata: {name: on-HOST}
spec:
  nodeName: HOST
  tolerations: [{operator: Exists}]
  securityContext: {runAsUser: 0}
  containers:
    - name: writer
      image: roost.local/pause:1.0
      command: [/usr/bin/python3, /script/writer.py, "10.77.0.1:7000", HOST, moved]
      volumeMounts:
        - {name: volume, mountPath: /volume}
        - {name: script, mountPath: /script}
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: lib, mountPath: /lib, readOnly: true}
        - {name: lib64, mountPath: /lib64, readOnly: true}
  volumes:
    - {name: volume, persistentVolumeClaim: {claimName: moved}}
    - {name: script, configMap: {name: writer}}
    - {name: usr, hostPath: {path: /usr}}
    - {name: lib, hostPath: {path: /usr/lib}}
    - {name: lib64, hostPath: {path: /usr/lib64}}
