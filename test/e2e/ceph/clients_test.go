package ceph

import (
	"context"
	"fmt"
	"os"
	"time"

	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// addCephServices asks for a file system and a gateway as an operator does, of a cluster that has neither.
func (s *site) addCephServices(ctx context.Context) error {
	start := time.Now()
	if err := s.changeCeph(ctx, func(c *spec.Ceph) {
		c.Files = true
		c.Objects = true
	}); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, "ceph")); err != nil {
		return err
	}
	s.Figure("a file system and a gateway from nothing to ready", e2e.Since(start))
	used, err := s.HostMemory(ctx)
	if err != nil {
		return err
	}
	s.Figure("memory of the host with Ceph, its file system and its gateway, proportional", fmt.Sprintf("%d MiB", used))
	state, err := s.Exec(ctx, s.Controller, "ceph fs status cephfs | grep -c active")
	if err != nil || state != "1" {
		return fmt.Errorf("ceph sees %s active servers of the file system: %w", state, err)
	}
	if err := s.readFigures(ctx); err != nil {
		return err
	}
	return s.CheckCeph(ctx)
}

// readFigures asks the manager, as Prometheus does, until it says that Ceph is healthy: it gathers its figures every
// 15 seconds.
func (s *site) readFigures(ctx context.Context) error {
	const address = lab.Controller
	if _, err := s.Client(ctx, "! curl --silent --connect-timeout 2 http://"+address+":9283/metrics"); err != nil {
		return fmt.Errorf("a client without a rule reads the figures of Ceph: %w", err)
	}
	err := s.Roost(ctx, "site", "config", "set", "firewall.rules.prometheus={port: 9283, from: ["+lab.Gateway+"]}")
	if err != nil {
		return err
	}
	if _, err := s.Client(ctx, "until curl --silent --fail http://"+address+
		":9283/metrics | grep -qx 'ceph_health_status 0.0'; do sleep 1; done"); err != nil {
		return fmt.Errorf("the figures of Ceph do not show that it is healthy: %w", err)
	}
	return nil
}

// useFiles mounts the file system through libcephfs as the user of files, who may do that and nothing else, and writes
// there.
func (s *site) useFiles(ctx context.Context) error {
	if err := s.FetchCeph(ctx); err != nil {
		return err
	}
	keyring, err := s.Exec(ctx, s.Controller, "ceph auth get client.files 2>/dev/null")
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.Path("access", "ceph.client.files.keyring"), []byte(keyring+"\n"), 0o600); err != nil {
		return err
	}
	const write = `
		head -c 8000000 /dev/urandom >file
		cp file mounted/file
		mkdir mounted/directory
		mv mounted/file mounted/directory/file
		sync --file-system mounted`
	if err := s.mounted(ctx, write); err != nil {
		return err
	}
	return s.checkFiles(ctx)
}

// checkFiles mounts the file system anew and demands what was written.
func (s *site) checkFiles(ctx context.Context) error {
	return s.mounted(ctx, "cmp file mounted/directory/file")
}

func (s *site) mounted(ctx context.Context, script string) error {
	return s.WithCephFS(ctx, "files", script)
}

// s3 is s3cmd with what the site gave the operator, certificate of the gateway checked.
const s3 = `
	. ./s3.env
	s3() { s3cmd --config /dev/null --quiet --host "${AWS_ENDPOINT_URL#https://}" --host-bucket "${AWS_ENDPOINT_URL#https://}" --ca-certs "$AWS_CA_BUNDLE" "$@"; }
	`

// useObjects puts and gets objects, small and in parts, and checks that strangers are refused.
func (s *site) useObjects(ctx context.Context) error {
	const put = s3 + `
		head -c 20000000 /dev/urandom >object
		s3 mb s3://judge
		s3 put object s3://judge/whole --disable-multipart
		s3 put object s3://judge/parts --multipart-chunk-size-mb 5`
	if _, err := s.Client(ctx, put); err != nil {
		return err
	}
	if err := s.checkObjects(ctx); err != nil {
		return err
	}
	for what, script := range map[string]string{
		"another key":         s3 + "export AWS_SECRET_ACCESS_KEY=x; s3 ls s3://judge",
		"another certificate": s3 + "export AWS_CA_BUNDLE=/etc/ssl/certs/ca-certificates.crt; s3 ls s3://judge",
		"no key":              s3 + `curl --silent --fail --cacert "$AWS_CA_BUNDLE" "$AWS_ENDPOINT_URL/judge/whole"`,
		"no TLS":              s3 + `curl --silent --fail "http://${AWS_ENDPOINT_URL#https://}/"`,
	} {
		if out, err := s.Client(ctx, script); err == nil {
			return fmt.Errorf("the gateway serves who has %s: %s", what, out)
		}
	}
	return nil
}

// checkObjects gets what was put.
func (s *site) checkObjects(ctx context.Context) error {
	_, err := s.Client(ctx, s3+`
		for name in whole parts; do
			s3 get --force s3://judge/$name got
			cmp object got
		done`)
	return err
}
