# Ingress for Kubernetes: HAProxy on ports 80 and 443 of the site's controllers. roostd generates its configuration
# from the cluster's Ingress objects. Beside OpenStack's dashboard, use kubernetes-ingress-pool.yaml instead.
component: {name: kubernetes-ingress, of: haproxy}
packages:
  - haproxy
ports:
  - {port: 80, unit: ingress.service}   # Ingress, HTTP
  - {port: 443, unit: ingress.service}  # Ingress, HTTPS
