apiVersion: v1
kind: Secret
metadata: {name: kept}
immutable: true
stringData: {password: kept}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata: {name: token, annotations: {kubernetes.io/service-account.name: default}}
