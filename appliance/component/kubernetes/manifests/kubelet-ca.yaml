# The CA of the kubelets' serving certificates, for metrics-server and Prometheus. It is not in the bundle of service
# accounts, because pods would then accept a kubelet as the API server.
apiVersion: v1
kind: ConfigMap
metadata: {name: kubelet-ca, namespace: kube-system}
data: {ca.crt: {{kubeletAuthority}}}
