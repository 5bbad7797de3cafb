package kubernetes

import (
	"context"
	"crypto/sha256"
	"fmt"

	"roost/appliance/component/kubernetes/metrics"
)

const metricsServiceName = "roost-metrics" // name of the Service for the metrics API

// configureMetrics gives the metrics server the current certificates of this host.
func (r *reconciler) configureMetrics(context.Context) error {
	authority := r.read(proxyCA + ".crt")
	cert := r.read(certMetrics + ".crt")
	key := r.read(certMetrics + ".key")
	sum := sha256.Sum256(fmt.Append(nil, string(authority), string(cert), string(r.read(certRoost+".crt"))))
	if have := r.Metrics.Target(); have != nil && have.Key == sum {
		return nil
	}
	config, err := metrics.TLSConfig(authority, cert, key)
	if err != nil {
		return err
	}
	api, err := r.api(certRoost)
	if err != nil {
		return err
	}
	r.Metrics.SetTarget(&metrics.Target{API: api, Key: sum, TLS: config})
	return nil
}
