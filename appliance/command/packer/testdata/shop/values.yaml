global: {registry: registry.example}
web: "1"
replicas: 1
rbac: false
cache: {enabled: true}
metrics: false
