# The default ingress class, if the release has HAProxy.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: roost, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}
spec: {controller: roost.local/ingress}
