{{- $registry := .Values.global.registry }}
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: {{ .Release.Namespace }}}
spec:
  template:
    spec:
      initContainers: [{name: init, image: "{{ $registry }}/init:1"}]
      containers:
        - {name: web, image: "{{ $registry }}/web:{{ .Values.web }}"}
        {{- if .Values.metrics }}
        - {name: metrics, image: "{{ $registry }}/metrics:1"}
        {{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec: {jobTemplate: {spec: {template: {spec: {containers: [{name: report, image: "{{ $registry }}/report:1"}]}}}}}
{{- if .Release.IsUpgrade }}
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate, annotations: {helm.sh/hook: pre-upgrade}}
spec: {template: {spec: {containers: [{name: migrate, image: "{{ $registry }}/migrate:1"}]}}}
{{- end }}
{{- if .Values.rbac }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: shop}
{{- end }}
