# A pod that writes to the claim moved, preferably on the host HOST. Kubernetes alone never replaces it on a lost node.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: writer}
spec:
  selector: {matchLabels: {app: writer}}
  template:
    metadata: {labels: {app: writer}}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [HOST]}]}
      securityContext: {runAsUser: 0}
      containers:
        - name: writer
          image: roost.local/pause:1.0
          command: [/usr/bin/python3, /script/writer.py, "10.77.0.1:7000", $(NODE), moved]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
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
