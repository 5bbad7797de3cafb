apiVersion: apps/v1
kind: StatefulSet
metadata: {name: "{{ .Release.Name }}-db"}
spec:
  serviceName: "{{ .Release.Name }}-db"
  selector: {matchLabels: {app: "{{ .Release.Name }}-db"}}
  template:
    metadata: {labels: {app: "{{ .Release.Name }}-db"}}
    spec:
      containers:
        - name: postgres
          image: {{ .Values.database.image }}
          env:
            - {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: "{{ .Release.Name }}", key: database}}}
            # The root of a volume has lost+found, and PostgreSQL needs an empty directory.
            - {name: PGDATA, value: /var/lib/postgresql/data/17}
          volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
          readinessProbe: {exec: {command: [pg_isready, --host=127.0.0.1]}, timeoutSeconds: 5}
          resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 512Mi}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: "{{ .Values.database.size }}"}}}
---
apiVersion: v1
kind: Service
metadata: {name: "{{ .Release.Name }}-db"}
spec:
  selector: {app: "{{ .Release.Name }}-db"}
  ports: [{port: 5432}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: "{{ .Release.Name }}-db"}
spec:
  podSelector: {matchLabels: {app: "{{ .Release.Name }}-db"}}
  ingress: [{from: [{podSelector: {matchLabels: {app: "{{ .Release.Name }}"}}}]}]
