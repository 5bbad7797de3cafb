# Ingress for Kubernetes beside OpenStack's dashboard, which has port 443 of the hosts. HAProxy runs only if the site has
# kubernetes.loadBalancerPool, and serves ports 80 and 443 of its first address. The recipe must have the package haproxy,
# as openstack-compute.yaml does; naming it here would invalidate existing locks.
component: {name: kubernetes-ingress-pool, of: haproxy}
ports:
  - {port: 10080, unit: ingress.service}  # Ingress, only through port 80 of the pool's first address
  - {port: 10443, unit: ingress.service}  # Ingress, only through port 443 of that address
