# One more pod of the web server of workload.yaml on each node.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: everywhere}
spec:
  selector: {matchLabels: {set: everywhere}}
  template:
    metadata: {labels: {app: web, set: everywhere}}
    spec:
      containers:
        - name: web
          image: roost.local/coredns:1.14.6
          args: [-conf, /etc/coredns/Corefile]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /health, port: http}, periodSeconds: 1}
          volumeMounts: [{name: config, mountPath: /etc/coredns}]
      volumes: [{name: config, configMap: {name: web}}]
