package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// restartSteps check that each kind of planned restart terminates a pod gracefully, and that the host reports the
// impact first.
func (s *site) restartSteps(components ...string) {
	s.T.Helper()
	s.Step("a pod logs its termination", s.startWitness)
	s.Step("roost host restart terminates it gracefully", s.endsInOrder(func(ctx context.Context) error {
		if err := s.checkImpact(ctx); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "restart", "controller-0", "--wait")
	}, components...))
	s.Step("so does systemctl reboot", s.endsInOrder(func(ctx context.Context) error {
		return s.Script(ctx, s.Controller, "systemctl reboot")
	}, components...))
	s.Step("so does an update", s.endsInOrder(s.UpdateComponents(components...), components...))
}

func (s *site) startWitness(ctx context.Context) error {
	if err := s.Apply(ctx, "witness-pod.yaml"); err != nil {
		return err
	}
	_, err := s.Kubectl(ctx, "", "rollout", "status", "statefulset/witness", e2e.KubectlTimeout)
	return err
}

// checkImpact checks that the host lists its pods as stopped by a restart, and has no reason to wait.
func (s *site) checkImpact(ctx context.Context) error {
	_, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if h.Stop == nil || len(h.Stop.Wait) > 0 || !strings.Contains(strings.Join(h.Stop.Stops, " "),
			"pods on this host") {
			return fmt.Errorf("its restart impact is %+v", h.Stop)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.Roost(ctx, "host", "restart", "controller-0", "--dry-run")
}

// endsInOrder returns the step that restarts the host. The pod must log each stage of its termination, and start
// again.
func (s *site) endsInOrder(restart func(context.Context) error, components ...string) func(context.Context) error {
	const log = "/var/lib/judge/log"
	return func(ctx context.Context) error {
		before, err := s.AwaitHost(ctx, "controller-0", e2e.Serving)
		if err != nil {
			return err
		}
		if _, err := s.Exec(ctx, s.Controller, ":>"+log); err != nil {
			return err
		}
		start := time.Now()
		if err := restart(ctx); err != nil {
			return err
		}
		_, err = s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
			if h.BootID == before.BootID {
				return errors.New("it has not restarted")
			}
			return e2e.Ready(start, components...)(h)
		})
		if err != nil {
			return err
		}
		s.Figure("from the request to components ready again", e2e.Since(start))
		if _, err := s.Kubectl(ctx, "", "rollout", "status", "statefulset/witness", e2e.KubectlTimeout); err != nil {
			return err
		}
		// The status of the pod may still be that of the last boot.
		text, err := s.Exec(ctx, s.Controller, "until grep -q start "+log+"; do sleep 1; done; cat "+log)
		if err != nil {
			return err
		}
		var saw []string
		for line := range strings.Lines(text) {
			fmt.Fprintf(s.Out, "      the pod: %s", line)
			_, what, _ := strings.Cut(strings.TrimSpace(line), " ")
			saw = append(saw, what)
		}
		fmt.Fprintln(s.Out)
		if got := strings.Join(saw, " "); got != "preStop SIGTERM end start" {
			return fmt.Errorf("the pod saw %q", got)
		}
		if err := s.storeLast(ctx, start); err != nil {
			return err
		}
		return s.noFlags(ctx)
	}
}

// storeLast checks that the API server stopped before the store, which it depends on.
func (s *site) storeLast(ctx context.Context, since time.Time) error {
	const units = "--unit kube-apiserver.service --unit roost-control.service"
	text, err := s.Exec(
		ctx,
		s.Controller,
		fmt.Sprintf("journalctl --output cat --since @%d %s _PID=1", since.Unix(), units),
	)
	if err != nil {
		return err
	}
	server := strings.Index(text, "Stopped kube-apiserver.service")
	store := strings.Index(text, "Stopping roost-control.service")
	if server < 0 || store < server {
		return fmt.Errorf("the store ended before the API server that needs it:\n%s", text)
	}
	return nil
}

// noFlags checks that no OSD has noout, which an earlier release would not remove.
func (s *site) noFlags(ctx context.Context) error {
	out, err := s.Exec(ctx, s.Controller,
		"command -v ceph >/dev/null || exit 0; ceph osd dump | grep -c noout || true")
	if err == nil && out != "" && out != "0" {
		err = fmt.Errorf("%s lines of the OSD map still have noout", out)
	}
	return err
}
