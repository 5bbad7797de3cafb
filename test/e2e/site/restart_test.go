package site

import (
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// delaying holds a delay lock of logind, as the kubelet does, and notes when the machine is about to go down. Then it
// takes its time.
const delaying = `
mkdir -p /var/lib/judge /run/systemd/logind.conf.d
printf '[Login]\nInhibitDelayMaxSec=60\n' >/run/systemd/logind.conf.d/judge.conf
systemctl kill --signal=HUP systemd-logind.service
rm -f /var/lib/judge/log
cat >/run/judge-delay <<'END'
until busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager PreparingForShutdown |
	grep -q true; do sleep 0.1; done
echo "told while roostd is $(systemctl is-active roostd.service)" >>/var/lib/judge/log
sleep 2
echo "ended while roostd is $(systemctl is-active roostd.service)" >>/var/lib/judge/log
sync
END
systemd-run --quiet --unit=judge-delay systemd-inhibit --what=shutdown --mode=delay --who=judge --why=test sh /run/judge-delay
until systemd-inhibit --list --no-legend | grep -q judge; do sleep 0.1; done
`

// delayed restarts a host, and checks that a program that delays the shutdown is notified, and can finish while
// all services still run.
func (s *site) delayed(ctx context.Context, m *lab.Machine, name string, restart func() error) error {
	before, err := s.AwaitHost(ctx, name, e2e.Serving)
	if err != nil {
		return err
	}
	if _, err := s.Exec(ctx, m, delaying); err != nil {
		return err
	}
	start := time.Now()
	if err := restart(); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, name, func(h *api.Host) error {
		if h.BootID == before.BootID {
			return errors.New("it has not restarted")
		}
		return e2e.Serving(h)
	}); err != nil {
		return err
	}
	s.Figure("from the order to "+name+" available again", e2e.Since(start))
	log, err := s.Exec(ctx, m, "cat /var/lib/judge/log")
	if want := "told while roostd is active\nended while roostd is active"; err == nil && log != want {
		err = fmt.Errorf("who delays the restart of %s saw %q", name, log)
	}
	return err
}

// restartInOrder restarts the worker on request, and as a person does who has a shell there.
func (s *site) restartInOrder(ctx context.Context) error {
	err := s.delayed(
		ctx,
		s.Worker,
		"worker-0",
		func() error { return s.Roost(ctx, "host", "restart", "worker-0", "--wait") },
	)
	if err != nil {
		return err
	}
	return s.delayed(ctx, s.Worker, "worker-0", func() error {
		_, err := s.Exec(ctx, s.Worker, "systemctl reboot")
		return err
	})
}
