package openstack

import (
	"context"
	"errors"
	"net/http"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// ingresses serve one host with a certificate, one whose secret is missing, and one that expects a password.
const ingresses = `
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: exposed}
spec:
  ingressClassName: roost
  tls: [{hosts: [shop.example], secretName: shop}, {hosts: [plain.example], secretName: missing}]
  rules:
    - host: shop.example
      http: &web {paths: [{path: /, pathType: Prefix, backend: {service: {name: exposed, port: {number: 80}}}}]}
    - {host: plain.example, http: *web}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: guarded
  annotations: {kubernetes.io/ingress.class: roost, nginx.ingress.kubernetes.io/auth-type: basic}
spec:
  rules:
    - host: admin.example
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: exposed, port: {number: 80}}}}]}
`

func (s *site) startIngress(ctx context.Context) error {
	if err := s.createIngresses(ctx); err != nil {
		return err
	}
	return s.checkIngress(ctx)
}

// createIngresses also configures a pool, which starts the ingress controller at its first address.
func (s *site) createIngresses(ctx context.Context) error {
	_, err := s.Exec(ctx, s.Controller, "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc "+
		"-subj /CN=shop.example -keyout /run/shop.key -out /run/shop.crt")
	if err != nil {
		return err
	}
	if err := s.SetPool(ctx); err != nil {
		return err
	}
	if err := s.Apply(ctx, "exposed.yaml"); err != nil {
		return err
	}
	_, secret := s.Kubectl(ctx, "", "create", "secret", "tls", "shop", "--cert=/run/shop.crt", "--key=/run/shop.key")
	_, err = s.Kubectl(ctx, ingresses, "apply", "-f", "-")
	return errors.Join(secret, err)
}

// checkIngress expects the ingress on port 443 of the pool's address, and Horizon on that of the host.
func (s *site) checkIngress(ctx context.Context) error {
	const page = "://" + e2e.PoolFirst + "/health"
	if err := s.AwaitStatus(ctx, "https"+page, "shop.example", http.StatusOK); err != nil {
		return err
	}
	if err := s.AwaitStatus(ctx, "http"+page, "admin.example", http.StatusServiceUnavailable); err != nil {
		return err
	}
	if err := s.CheckStatus(ctx, "http"+page, "plain.example", http.StatusServiceUnavailable); err != nil {
		return err
	}
	if err := s.CheckStatus(ctx, "http://"+e2e.PoolFirst+"/.well-known/acme-challenge/%2E%2E/%2e%2e/health",
		"plain.example",
		http.StatusServiceUnavailable); err != nil {
		return err
	}
	return s.AwaitStatus(ctx, "https://"+lab.Controller+"/auth/login/", "", http.StatusOK)
}
