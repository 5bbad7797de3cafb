package kubernetes

import (
	"context"
	"errors"
)

// refuseSSHForwarding asks for each kind of forwarding. The ports and sockets are those of the lab's host.
func (u *user) refuseSSHForwarding(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	session, err := u.background(ctx, ssh+"-L 12222:127.0.0.1:22 'echo open; exec sleep 600'", "open")
	if err != nil {
		return err
	}
	// A server that forwards would send its banner.
	if err := u.run(ctx, `test -z "$(bash -c 'head -c 4 </dev/tcp/127.0.0.1/12222')"`, ""); err != nil {
		return err
	}
	if err := u.await(ctx, session, "administratively prohibited"); err != nil {
		return err
	}
	for options, text := range map[string]string{
		"-W 127.0.0.1:22": "stdio forwarding failed", // as ssh -J does
		"-o ExitOnForwardFailure=yes -R 12223:127.0.0.1:2222 true":       "remote port forwarding failed",
		"-o ExitOnForwardFailure=yes -R /tmp/socket:127.0.0.1:2222 true": "remote port forwarding failed",
	} {
		if err := u.run(ctx, fails(ssh+options), text); err != nil {
			return err
		}
	}
	return u.run(ctx, "TMPDIR=/tmp ssh-agent "+ssh+`-A 'echo "agent=[$SSH_AUTH_SOCK]"'`, "agent=[]")
}

// otherServices lead to the pods of the service web, to the controller's own SSH server, or to a name.
const otherServices = `
apiVersion: v1
kind: Service
metadata: {name: headless}
spec: {clusterIP: None, selector: {app: web}, ports: [{port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: named}
spec: {type: ExternalName, externalName: localhost, ports: [{port: 22}]}
---
apiVersion: v1
kind: Service
metadata: {name: manual}
spec: {ports: [{port: 22}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: manual, labels: {kubernetes.io/service-name: manual}}
addressType: IPv4
ports: [{port: 22}]
endpoints: [{addresses: [10.77.0.2]}]
`

func (u *user) forwardService(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := u.run(ctx, kubectl+"apply -f - <<EOF"+otherServices+"EOF", "created"); err != nil {
		return err
	}
	const forward = "roost site forward service/default/"
	const request = `printf 'GET /health HTTP/1.0\r\n\r\n'`
	if _, err := u.background(ctx, forward+"web:80 --port 18080"+viaHub, "Forwarding"); err != nil {
		return err
	}
	// More connections at once than a person has calls.
	const burst = `bash -e >responses <<'EOF'
for n in {10..29}; do eval "exec $n<>/dev/tcp/127.0.0.1/18080"; done
for n in {10..29}; do ` + request + ` >&$n; done
for n in {10..29}; do cat <&$n; done
EOF
echo "$(grep -c '200 OK' responses) responses"`
	if err := u.run(ctx, burst, "20 responses"); err != nil {
		return err
	}
	if err := u.run(ctx, request+" | "+forward+"headless:8080 --stdio"+viaHub, "200 OK"); err != nil {
		return err
	}
	var failures []error
	for target, text := range map[string]string{
		"named:22": "selects no pods", "manual:22": "selects no pods", "kubernetes:443": "selects no pods",
		"web:81": "no such TCP port", "missing:80": "there is no such service",
	} {
		failures = append(failures, u.run(ctx, fails(forward+target+" --stdio"+viaHub), text))
	}
	return errors.Join(append(failures, u.run(ctx, kubectl+"delete service headless named manual", "deleted"))...)
}

// forwardAsOperator uses a service without pods, whose error comes after the check of the operator's permissions.
func (u *user) forwardAsOperator(ctx context.Context) error {
	const forward = "roost site forward --site carol.json --stdio service/"
	if err := u.run(ctx, "roost operator add carol --role operator --file carol.json; "+
		kubectl+"create namespace shop; "+kubectl+"--namespace shop create service clusterip idle --tcp 80",
		"created"); err != nil {
		return err
	}
	if err := u.Eventually(ctx, func() error { // once she is bound
		return u.run(ctx, fails(forward+"shop/idle:80"), "none of the service's pods is ready")
	}); err != nil {
		return err
	}
	return u.run(ctx, fails(forward+"kube-system/kube-dns:53"), "does not let you forward ports")
}
