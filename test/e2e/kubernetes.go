package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// KubectlTimeout lifts the limit of a kubectl command that waits. The step ends it when there is no progress.
const KubectlTimeout = "--timeout=24h"

// Kubeconfig returns the file with the access that the operator gets through roost.
func (s *Site) Kubeconfig(ctx context.Context) (string, error) {
	file := s.Path("kubeconfig")
	if _, err := os.Stat(file); err == nil {
		return file, nil
	}
	return file, s.Roost(ctx, "kubernetes", "kubeconfig", "--file", file)
}

// Kubectl runs kubectl of the image, with access that the operator got through roost, and an object on its standard
// input.
func (s *Site) Kubectl(ctx context.Context, input string, args ...string) (string, error) {
	config, err := s.Kubeconfig(ctx)
	if err != nil {
		return "", err
	}
	return s.KubectlWith(ctx, config, input, args...)
}

// KubectlWith is like [Site.Kubectl], with another kubeconfig.
func (s *Site) KubectlWith(ctx context.Context, config, input string, args ...string) (string, error) {
	if s.Virtual {
		return s.remoteKubectl(ctx, config, input, args...)
	}
	access, err := os.ReadFile(config)
	if err != nil {
		return "", err
	}
	cmd, err := s.Controller.Command(ctx, "sh", "-ec",
		`umask 077; read -r access; printf '%s' "$access" >/run/judge.kubeconfig; exec kubectl --kubeconfig /run/judge.kubeconfig "$@"`, "kubectl")
	if err != nil {
		return "", err
	}
	cmd.Args = append(cmd.Args, args...)
	cmd.Stdin = strings.NewReader(strings.Join(strings.Fields(string(access)), " ") + "\n" + input)
	out, err := cmd.CombinedOutput()
	s.Progress("kubectl " + strings.Join(args, " "))
	if err != nil {
		return "", fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// KubectlPath returns the path of the release's kubectl on this computer.
func (s *Site) KubectlPath(ctx context.Context) (string, error) {
	tree, err := s.releaseTree(ctx)
	return filepath.Join(tree, "usr/bin/kubectl"), err
}

// remoteKubectl runs kubectl of the release on this computer, inside the lab's network.
func (s *Site) remoteKubectl(ctx context.Context, config, input string, args ...string) (string, error) {
	program, err := s.KubectlPath(ctx)
	if err != nil {
		return "", err
	}
	timeout := fmt.Sprintf("--request-timeout=%dm", max(1, s.timeFactor))
	cmd := exec.CommandContext(ctx, program, append([]string{"--kubeconfig", config, timeout}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := s.Run(cmd); err != nil {
		return "", fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, out.String())
	}
	return strings.TrimSpace(out.String()), nil
}

// Apply gives the cluster the objects of a file of testdata.
func (s *Site) Apply(ctx context.Context, name string) error {
	text, err := os.ReadFile(s.Testdata(name))
	if err != nil {
		return err
	}
	if strings.Contains(string(text), "hostPath") { // such pods run programs of the host, for lack of images
		if _, err := s.Kubectl(ctx, "", "label", "--overwrite", "namespace", "default",
			"pod-security.kubernetes.io/enforce=privileged"); err != nil {
			return err
		}
	}
	_, err = s.Kubectl(ctx, string(text), "apply", "-f", "-")
	return err
}

// Call has a client pod fetch a page of the web server by a name, and returns the last line of the answer.
func (s *Site) Call(ctx context.Context, client, server string) (string, error) {
	return s.CallPort(ctx, client, server, 80)
}

// CallPort is [Site.Call] for another port.
func (s *Site) CallPort(ctx context.Context, client, server string, port int) (string, error) {
	script := fmt.Sprintf(`exec 3<>/dev/tcp/%s/%d && printf 'GET /health HTTP/1.0\r\n\r\n' >&3 && cat <&3`,
		server, port)
	limit := "5" // seconds, after which a client counts as blocked
	if s.Virtual && s.timeFactor == 0 {
		limit = "50"
	}
	out, err := s.Kubectl(ctx, "", "exec", client+"-0", "--", "/usr/bin/timeout", limit, "/usr/bin/bash", "-c", script)
	return out[strings.LastIndex(out, "\n")+1:], err
}

// StartWorkload are the steps that start a web server with a network policy, and check both.
func (s *Site) StartWorkload() {
	s.T.Helper()
	s.Step("a service answers by its name", s.CheckService)
	s.Step("a network policy lets one client in", s.CheckPolicy)
}

// CheckService starts a web server and two clients, which must reach it by its name.
func (s *Site) CheckService(ctx context.Context) error {
	if err := s.Apply(ctx, "workload.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "wait", "--for=condition=Available", "deployment/web", KubectlTimeout); err != nil {
		return err
	}
	for _, client := range []string{"friend", "stranger"} {
		if _, err := s.Kubectl(ctx, "", "rollout", "status", "statefulset/"+client, KubectlTimeout); err != nil {
			return err
		}
	}
	for _, client := range []string{"friend", "stranger"} {
		for _, server := range []string{"web", "web.default.svc.cluster.local"} {
			if out, err := s.Call(ctx, client, server); err != nil || out != "OK" {
				return fmt.Errorf("%s gets %q from %s: %w", client, out, server, err)
			}
		}
	}
	return nil
}

// CheckPolicy applies a network policy that admits only one of the two clients.
func (s *Site) CheckPolicy(ctx context.Context) error {
	if err := s.Apply(ctx, "policy.yaml"); err != nil {
		return err
	}
	var err error
	for range 10 { // the policy is in force within a second of it, more on a busy computer
		if _, err = s.Call(ctx, "stranger", "web"); err != nil {
			break
		}
	}
	if err == nil || !strings.Contains(err.Error(), "exit code 124") {
		return fmt.Errorf("the stranger is not held off: %w", err)
	}
	if out, err := s.Call(ctx, "friend", "web"); err != nil || out != "OK" {
		return fmt.Errorf("the friend gets %q: %w", out, err)
	}
	return nil
}

// ClaimVolume makes two claims, which must get images in Ceph.
func (s *Site) ClaimVolume(ctx context.Context) error {
	if err := s.Apply(ctx, "claim.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "wait", "--for=jsonpath={.status.phase}=Bound", "pvc", "--all",
		KubectlTimeout); err != nil {
		return err
	}
	sizes, err := s.ImageSizes(ctx)
	if err != nil {
		return err
	}
	if strings.Join(sizes, " ") != "67108864 67108864" {
		return fmt.Errorf("images of %q bytes, want two of 67108864", sizes)
	}
	return nil
}

// ImageSizes asks Ceph itself, as Kubernetes' user there, for the images of its pool.
func (s *Site) ImageSizes(ctx context.Context) ([]string, error) {
	const script = `rbd --conf /var/lib/roost/kubernetes/ceph.conf --id kubernetes --keyring /var/lib/roost/kubernetes/ceph.keyring ls --long --format json kubernetes |
		tr ',' '\n' | sed -n 's/.*"size":\([0-9]*\).*/\1/p' | sort -n`
	out, err := s.Exec(ctx, s.Controller, script)
	return strings.Fields(out), err
}

// CheckWorkload checks the web server and its policy after the host went down.
func (s *Site) CheckWorkload(ctx context.Context) error {
	if err := s.Eventually(ctx, func() error { // the status of the pods is that of the last boot
		if out, err := s.Call(ctx, "friend", "web"); out != "OK" {
			return fmt.Errorf("the friend gets %q: %w", out, err)
		}
		return nil
	}); err != nil {
		return err
	}
	if out, err := s.Call(ctx, "stranger", "web"); err == nil || !strings.Contains(err.Error(), "exit code 124") {
		return fmt.Errorf("the stranger gets %q: %w", out, err)
	}
	return nil
}
