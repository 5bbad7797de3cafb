// Package loadbalancer gives addresses to the services of type LoadBalancer ([Controller]). A pure function decides,
// and the status of the services is the only record.
//
// Without a pool (pool.go), services of type LoadBalancer get the node addresses, at which kube-proxy then accepts
// their traffic. This needs no other program and no additional address. The site's address comes first, because it
// outlives any host. Each port belongs to one service: its current owner, otherwise the oldest.
// Other services, and those that conflict with a port of the host itself, get no address, but an event and a condition
// with the reason.
//
// With kubernetes.loadBalancerPool, the coordinator gives each LoadBalancer service an address (pool.go). The active
// controller holds all of them, like the site's address, and its kube-proxy translates them.
package loadbalancer
