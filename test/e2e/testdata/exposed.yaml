# A web server for clients outside the cluster. It is the release's CoreDNS, of which only the health page is used.
apiVersion: v1
kind: ConfigMap
metadata: {name: exposed, labels: {app: exposed}}
data:
  Corefile: |
    .:5353 {
        health :8080
    }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: exposed, labels: {app: exposed}}
spec:
  selector: {matchLabels: {app: exposed}}
  template:
    metadata: {labels: {app: exposed}}
    spec:
      containers:
        - name: web
          image: roost.local/coredns:1.14.6
          args: [-conf, /etc/coredns/Corefile]
          readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 1}
          volumeMounts: [{name: config, mountPath: /etc/coredns}]
      volumes: [{name: config, configMap: {name: exposed}}]
---
apiVersion: v1
kind: Service
metadata: {name: exposed, labels: {app: exposed}}
spec:
  type: NodePort
  selector: {app: exposed}
  ports: [{port: 80, targetPort: 8080, nodePort: 30080}]
