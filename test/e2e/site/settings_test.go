package site

import (
	"context"
	"fmt"
	"os"
	"slices"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// settingsSteps apply the settings of the operating system to two containers, and remove them.
func (s *servers) settingsSteps() {
	s.T.Helper()
	var original string
	s.Step("start a proxy, a log server and a web server", func(ctx context.Context) (err error) {
		original, err = s.Exec(ctx, s.Controller, showSettings)
		if err != nil {
			return err
		}
		return s.start(ctx)
	})
	s.Step("unknown names are refused", s.refuseSettings)
	s.Step("the settings apply without a restart", s.applySettings)
	s.Step("receivers, backups and containerd use the proxy and the CA", s.useProxy)
	s.Step("PTP reports a missing source, an offset, and neither", s.followGrandmaster)
	s.Step("settings and logs outlast a restart while the log server is down", s.restartDuringOutage)
	s.Step("removed settings are undone", func(ctx context.Context) error { return s.removeSettings(ctx, original) })
}

const showSettings = `date +%Z; sysctl -n net.ipv4.tcp_fin_timeout net.ipv4.conf.default.rp_filter
	sha256sum /etc/ssl/certs/ca-certificates.crt; pgrep -x 'ptp4l|journalctl' || true
	grep -ac PROXY /proc/$(pidof containerd)/environ || true; ls /var/lib/roost | grep kernel-settings || true`

func (s *servers) refuseSettings(ctx context.Context) error {
	for text, want := range map[string]string{
		"sysctl: {vm.swapiness: 1}":    "did you mean vm.swappiness?",
		"timeZone: Asia/Tokio":         "did you mean Asia/Tokyo?",
		"modules: [{name: vfio_pcie}]": "did you mean vfio_pci?",
	} {
		file := s.Path("refused.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			return err
		}
		if err := s.Refused(ctx, []string{want}, "site", "config", "--file", file); err != nil {
			return err
		}
	}
	return nil
}

func (s *servers) applySettings(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Proxy = &spec.Proxy{URL: "http://" + lab.Gateway + ":3128", Username: "roost", Password: proxyPassword}
		c.CertificateAuthorities = s.authority
		c.TimeZone = "Asia/Tokyo"
		c.Syslog = &spec.Syslog{Server: lab.Gateway}
		c.Sysctl = map[string]string{"net.ipv4.tcp_fin_timeout": "17", "net.ipv4.conf.default.rp_filter": "1"}
	}); err != nil {
		return err
	}
	if err := s.hasSettings(ctx, s.Controller); err != nil {
		return err
	}
	if err := s.hasSettings(ctx, s.Worker); err != nil {
		return err
	}
	if err := s.awaitOnly(ctx, "restart-required"); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, "logger -t marker before the outage")
}

func (s *servers) hasSettings(ctx context.Context, m *lab.Machine) error {
	return s.Eventually(ctx, func() error {
		return s.Script(ctx, m, `set -x; test $(date +%Z) = JST; test $(sysctl -n net.ipv4.tcp_fin_timeout) = 17
			test $(sysctl -n net.ipv4.conf.default.rp_filter) = 1
			systemctl is-active containerd; grep -aq HTTPS_PROXY /proc/$(pidof containerd)/environ
			openssl s_client -verify_return_error -connect `+lab.Gateway+`:443 </dev/null`)
	})
}

// awaitOnly waits until, of the alarms about settings, exactly these are present.
func (s *servers) awaitOnly(ctx context.Context, kinds ...string) error {
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return !slices.ContainsFunc([]string{
			"restart-required", "log-receiver-lost", "clock-source-lost", "clock-offset-high",
			"host-configuration-refused",
		}, func(kind string) bool { return e2e.HasAlarm(list, kind) != slices.Contains(kinds, kind) })
	})
}

func (s *servers) useProxy(ctx context.Context) error {
	for name, host := range map[string]string{"outside": outsideAddress, "inside": lab.Gateway} {
		if err := s.Roost(ctx, "receiver", "add", name, "webhook", "https://"+host+"/hook"); err != nil {
			return err
		}
		if err := s.Roost(ctx, "receiver", "test", name); err != nil {
			return err
		}
		if err := s.requested(host, "hook", name == "outside"); err != nil {
			return err
		}
		if err := s.Script(ctx, s.Worker, "ctr image pull --local=false "+host+"/a:1 2>&1 | tee /dev/stderr | "+
			"grep 'not found'"); err != nil {
			return err
		}
		if err := s.requested(host, "v2", name == "outside"); err != nil {
			return err
		}
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Backup = &spec.BackupTarget{S3: &spec.S3Bucket{
			Endpoint: "https://" + outsideAddress, Bucket: "bucket", AccessKey: "a", Password: "b",
		}}
	}); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error { return s.requested(outsideAddress, "bucket", true) }); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, "! { journalctl; systemctl show containerd; "+
		"runuser -u admin -- grep -rs . /etc /run/roost /var/lib/roost; } | grep -a "+proxyPassword)
}

// followGrandmaster runs the grandmaster on the controller. Both hosts have the same clock, so a false latency of the
// grandmaster supplies the offset.
func (s *servers) followGrandmaster(ctx context.Context) error {
	if err := s.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		c.PTP = &spec.PTP{Interface: "eth0", Domain: 24, Timestamping: "software"}
	}); err != nil {
		return err
	}
	const run = "systemd-run --collect -u grandmaster ptp4l -S -i eth0 --free_running=1 --domainNumber=24"
	if err := s.awaitOnly(ctx, "restart-required", "clock-source-lost"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, run+" --egressLatency=5000000 --ingressLatency=-5000000"); err != nil {
		return err
	}
	if err := s.awaitOnly(ctx, "restart-required", "clock-offset-high"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "systemctl stop grandmaster"); err != nil {
		return err
	}
	if err := s.awaitOnly(ctx, "restart-required", "clock-source-lost"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, run); err != nil {
		return err
	}
	if err := s.awaitOnly(ctx, "restart-required"); err != nil {
		return err
	}
	if err := s.CheckPorts(ctx, s.Worker, "1"); err != nil {
		return err
	}
	return s.ChangeHost(ctx, "worker-0", func(c *spec.Config) { c.PTP = nil })
}

func (s *servers) restartDuringOutage(ctx context.Context) error {
	s.stopSyslog()
	if err := s.Script(ctx, s.Controller, "seq 500 | logger -t numbers -p local3.err"); err != nil {
		return err
	}
	if err := s.awaitOnly(ctx, "restart-required", "log-receiver-lost"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "alarm", "list", "--all"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "restart", "controller-0", "--wait"); err != nil {
		return err
	}
	if err := s.hasSettings(ctx, s.Controller); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "journalctl -b -o cat _PID=1 | "+
		"grep -Em1 'Finished roost-kernel|Starting systemd-sysctl' | grep roost-kernel"); err != nil {
		return err
	}
	if err := s.startSyslog(); err != nil {
		return err
	}
	if err := s.awaitOnly(ctx); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		before := s.logged("marker before the outage")
		during := s.logged("controller-0 local3.err numbers ")
		if before != 1 || during != 500 {
			return fmt.Errorf("rsyslog has %d of 1 lines from before the outage, and %d of 500", before, during)
		}
		return nil
	})
}

func (s *servers) removeSettings(ctx context.Context, original string) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.System = spec.System{}
		c.Backup = nil
	}); err != nil {
		return err
	}
	for _, m := range []*lab.Machine{s.Controller, s.Worker} {
		if err := s.Eventually(ctx, func() error {
			now, err := s.Exec(ctx, m, showSettings)
			if err == nil && now != original {
				err = fmt.Errorf("%s has %q, want %q", m.Name, now, original)
			}
			return err
		}); err != nil {
			return err
		}
	}
	return s.Refused(ctx, []string{"unknown authority"}, "receiver", "test", "inside")
}
