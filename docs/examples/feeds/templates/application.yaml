apiVersion: apps/v1
kind: Deployment
metadata: {name: "{{ .Release.Name }}"}
spec:
  selector: {matchLabels: {app: "{{ .Release.Name }}"}}
  template:
    metadata: {labels: {app: "{{ .Release.Name }}"}}
    spec:
      containers:
        - name: miniflux
          image: {{ .Values.image }}
          env:
            - {name: DATABASE_URL, value: "host={{ .Release.Name }}-db user=postgres sslmode=disable"}
            - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: "{{ .Release.Name }}", key: database}}}
            - {name: ADMIN_PASSWORD, valueFrom: {secretKeyRef: {name: "{{ .Release.Name }}", key: admin}}}
            - {name: ADMIN_USERNAME, value: admin}
            - {name: CREATE_ADMIN, value: "1"}
            - {name: RUN_MIGRATIONS, value: "1"}
            - {name: LISTEN_ADDR, value: ":8080"}
          readinessProbe: {httpGet: {path: /healthcheck, port: 8080}}
          resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}
---
apiVersion: v1
kind: Service
metadata: {name: "{{ .Release.Name }}"}
spec:
  type: LoadBalancer
  selector: {app: "{{ .Release.Name }}"}
  ports: [{port: 80, targetPort: 8080}]
