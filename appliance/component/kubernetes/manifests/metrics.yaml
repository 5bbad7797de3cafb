# The metrics API. Roost serves it on each API server's host, so its Service is the ExternalName localhost.
# If a user has registered another server for this API, that one is kept.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.metrics.k8s.io
  labels: {roost/managed: always}
spec:
  group: metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  service: {name: roost-metrics, namespace: kube-system, port: {{metricsPort}}}
  caBundle: "{{metricsAuthority}}"
---
apiVersion: v1
kind: Service
metadata: {name: roost-metrics, namespace: kube-system}
spec: {type: ExternalName, externalName: localhost}
---
# Users who may view pods may view their metrics. "kubectl top node" lists the nodes, too.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "roost:metrics"
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - {apiGroups: [metrics.k8s.io], resources: [pods, nodes], verbs: [get, list]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
