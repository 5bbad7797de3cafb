apiVersion: v1
kind: Namespace
metadata: {name: "{{ .Release.Namespace }}"}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: till}
spec:
  serviceName: till
  selector: {matchLabels: {app: till}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  template:
    metadata: {labels: {app: till}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: till
          image: {{ .Values.image }}
          env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: till, key: admin}}}]
          readinessProbe: {httpGet: {path: "{{ .Values.probe }}", port: 8080}, periodSeconds: 1}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if .Values.archive }}
            - {name: archive, mountPath: /archive}
      volumes: [{name: archive, persistentVolumeClaim: {claimName: archive}}]
      {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: till}
spec:
  selector: {app: till}
  ports: [{port: 80, targetPort: 8080}]
{{- if .Values.archive }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: archive}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
{{- end }}
{{- if .Values.clusterRole }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "{{ .Release.Name }}"}
rules: [{apiGroups: [""], resources: [nodes], verbs: [list]}]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: till}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: "{{ .Values.reader }}", name: default}]
