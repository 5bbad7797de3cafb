package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"

	"roost/appliance/api"
	"roost/test/e2e"
)

// reachNodePort requests a NodePort at the address that reconfigure has given the site.
func (s *site) reachNodePort(ctx context.Context) error {
	if err := s.Apply(ctx, "exposed.yaml"); err != nil {
		return err
	}
	return s.AwaitStatus(ctx, "http://10.77.0.100:30080/health", "", http.StatusOK)
}

// exhaustPool creates three services for two addresses, all on a port that the host uses itself.
func (s *site) exhaustPool(ctx context.Context) error {
	const kind = "kubernetes-service-unreachable"
	page := func(address string) error {
		return s.AwaitStatus(ctx, "http://"+address+":6443/health", "", http.StatusOK)
	}
	kubectl := func(args ...string) error {
		_, err := s.Kubectl(ctx, "", args...)
		return err
	}
	if err := s.SetPool(ctx); err != nil {
		return err
	}
	for _, name := range []string{"a", "b", "c"} {
		if err := kubectl("expose", "deployment", "exposed", "--name=pool-"+name, "--type=LoadBalancer", "--port=6443",
			"--target-port=8080"); err != nil {
			return err
		}
	}
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, kind) }); err != nil {
		return err
	}
	err := page(e2e.PoolFirst)
	if err != nil {
		return err
	}
	if err := page(e2e.PoolLast); err != nil {
		return err
	}
	if err := s.awaitEvent(ctx, "pool-c", "is exhausted"); err != nil {
		return err
	}
	err = s.CheckStatus(ctx, "https://"+e2e.PoolFirst+":7443/", "", http.StatusOK)
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("the site's API is not refused at an address of the pool: %w", err)
	}
	if err := kubectl("delete", "service", "pool-a"); err != nil {
		return err
	}
	if err := kubectl("wait", "--for=jsonpath={.status.loadBalancer.ingress[0].ip}="+e2e.PoolFirst, "service/pool-c",
		e2e.KubectlTimeout); err != nil {
		return err
	}
	if err := page(e2e.PoolFirst); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return !e2e.HasAlarm(list, kind) }); err != nil {
		return err
	}
	return kubectl("delete", "service,deployment,configmap", "--selector=app=exposed")
}

// awaitEvent waits until kubectl describe shows a text for a service.
func (s *site) awaitEvent(ctx context.Context, service, text string) error {
	return s.Eventually(ctx, func() error {
		out, err := s.Kubectl(ctx, "", "describe", "service", service)
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("service %s has no event with %q: %s", service, text, out)
		}
		return err
	})
}
