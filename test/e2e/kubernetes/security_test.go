package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// kubectlFunc runs kubectl with an operator's kubeconfig, and returns its output.
type kubectlFunc func(ctx context.Context, args ...string) (string, error)

// addOperator adds an operator with a new key, and returns kubectl with a new kubeconfig.
func (s *site) addOperator(ctx context.Context, name, role string) (kubectlFunc, error) {
	dir := s.T.TempDir()
	file := filepath.Join(dir, "context.json")
	config := filepath.Join(dir, "kubeconfig")
	if err := s.Roost(ctx, "operator", "add", name, "--role", role, "--file", file); err != nil {
		return nil, err
	}
	return func(ctx context.Context, args ...string) (string, error) {
		return s.KubectlWith(ctx, config, "", args...)
	}, s.Roost(ctx, "--site", file, "kubernetes", "kubeconfig", "--file", config)
}

// removeOperators ends the rights of valid kubeconfigs: by a demotion, by a removal, and although the name returns.
func (s *site) removeOperators(ctx context.Context) error {
	await := func(kubectl kubectlFunc, line, refusal string) error {
		return s.Eventually(ctx, func() error {
			_, err := kubectl(ctx, strings.Fields(line)...)
			if refusal != "" {
				return refused(err, refusal)
			}
			return err
		})
	}
	const asAdmin, asEditor = "get secrets -n kube-system", "get secrets -n default"
	first, err := s.addOperator(ctx, "dora", "admin")
	if err != nil {
		return err
	}
	if err := await(first, asAdmin, ""); err != nil {
		return err
	}
	if err := s.Roost(ctx, "operator", "add", "dora", "--role", "reader"); err != nil {
		return err
	}
	if err := await(first, asAdmin, "Forbidden"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "operator", "remove", "dora"); err != nil {
		return err
	}
	second, err := s.addOperator(ctx, "dora", "operator")
	if err != nil {
		return err
	}
	if err := await(second, asEditor, ""); err != nil {
		return err
	}
	if err := await(first, "get pods", "Forbidden"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "operator", "remove", "dora"); err != nil {
		return err
	}
	return await(second, "get pods", "Forbidden")
}

// tryPod returns the arguments that have the API server admit a pod, without creating it.
func tryPod(namespace string, more ...string) []string {
	return append([]string{"run", "try", "--image=roost.local/pause:1.0", "--dry-run=server", "-n", namespace}, more...)
}

func refused(err error, why string) error {
	if err == nil || !strings.Contains(err.Error(), why) {
		return fmt.Errorf("want an error with %q, got: %w", why, err)
	}
	return nil
}

// confineOperator checks what the role operator may do, before and after an admin allows privileged pods.
func (s *site) confineOperator(ctx context.Context) error {
	asOperator, err := s.addOperator(ctx, "olga", "operator")
	if err != nil {
		return err
	}
	admin := func(line string) error { _, err := s.Kubectl(ctx, "", strings.Fields(line)...); return err }
	mayRun := func(namespace string) error { _, err := asOperator(ctx, tryPod(namespace)...); return err }
	if err := admin("create namespace shop"); err != nil {
		return err
	}
	if err := admin("create namespace tools"); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		if err := mayRun("shop"); err != nil {
			return err
		}
		return mayRun("tools")
	}); err != nil {
		return err
	}
	hostPath := `--overrides={"spec":{"volumes":[{"name":"v","hostPath":{"path":"/var/lib/roost"}}]}}`
	for _, args := range [][]string{tryPod("shop", "--privileged"), tryPod("shop", hostPath)} {
		if _, err := asOperator(ctx, args...); refused(err, "violates PodSecurity") != nil {
			return refused(err, "violates PodSecurity")
		}
	}
	for _, right := range []string{
		"create pods -n kube-system", "get secrets -n kube-system", "impersonate serviceaccounts -n kube-system",
		"create serviceaccounts --subresource=token -n kube-system", "create pods --subresource=exec -n kube-system",
		"patch namespaces/shop -n shop", "create namespaces", "create rolebindings -n shop", "create persistentvolumes",
		"get nodes --subresource=proxy", "create endpoints -n shop", "create endpointslices -n shop",
	} {
		_, err := asOperator(ctx, strings.Fields("auth can-i "+right)...)
		if err == nil || !strings.HasSuffix(strings.TrimSpace(err.Error()), "no") {
			return fmt.Errorf("an operator may %s: %w", right, err)
		}
	}
	if err := admin("label namespace shop pod-security.kubernetes.io/enforce=privileged"); err != nil {
		return err
	}
	if err := admin("create clusterrolebinding tools --clusterrole=cluster-admin --serviceaccount=tools:default"); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		_, listed := asOperator(ctx, "get", "pods", "--all-namespaces")
		return errors.Join(refused(mayRun("shop"), "cannot create"), refused(mayRun("tools"), "cannot create"), listed,
			admin(strings.Join(tryPod("shop", "--privileged"), " ")))
	})
}

// reconfigure gives the site an address and the kubelet a setting, which restarts the API server and the kubelet.
func (s *site) reconfigure(ctx context.Context) error {
	const address = "10.77.0.100"
	start := time.Now()
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Addresses = []string{address + "/24"}
		c.Kubernetes.Kubelet = &spec.Kubelet{MaxPods: 60}
	}); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, "kubernetes")); err != nil {
		return err
	}
	if err := s.Roost(ctx, "kubernetes", "kubeconfig", "--file", s.Path("kubeconfig")); err != nil {
		return err
	}
	server, err := s.Kubectl(ctx, "", "config", "view", "-o", "jsonpath={.clusters[0].cluster.server}")
	if server != "https://"+address+":6443" {
		return fmt.Errorf("the kubeconfig names %q: %w", server, err)
	}
	if _, err := s.Kubectl(ctx, "", "wait", "--for=jsonpath={.status.capacity.pods}=60", "node/controller-0",
		e2e.KubectlTimeout); err != nil {
		return err
	}
	if n, err := s.Number(ctx, "systemctl show --value -p NRestarts kubelet.service"); err != nil || n > 0 {
		return fmt.Errorf("the kubelet failed %d times after its restart: %w", n, err)
	}
	if err := s.CheckWorkload(ctx); err != nil {
		return err
	}
	return s.CheckQuietStart(ctx)
}

// crashKubelet has the kubelet end a few seconds after each start. Its host must be degraded until that stops.
func (s *site) crashKubelet(ctx context.Context) error {
	const dropIn = "/run/systemd/system/kubelet.service.d/crash.conf"
	const restart = "; systemctl daemon-reload; systemctl restart kubelet.service"
	if _, err := s.Exec(ctx, s.Controller,
		`mkdir -p $(dirname `+dropIn+`); printf '[Service]\nRuntimeMaxSec=3\n' >`+dropIn+restart); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if h.Availability != api.Degraded || !strings.Contains(h.Reason, "kubelet.service keeps failing") {
			return fmt.Errorf("it is %s: %s", h.Availability, h.Reason)
		}
		return nil
	}); err != nil {
		return err
	}
	start := time.Now()
	if _, err := s.Exec(ctx, s.Controller, "rm "+dropIn+restart); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, "kubernetes"))
	return err
}
