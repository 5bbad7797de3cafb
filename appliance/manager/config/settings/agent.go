package settings

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images/durable"
	"roost/images/sleep"
)

// Machine is the host interface that the settings need; linux.Machine implements it.
type Machine interface {
	component.Machine
	RunUnit(ctx context.Context, unit string) error
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
}

// Agent reconciles a running host with its settings, and raises their alarms.
type Agent struct {
	Root       string // root directory; / outside of tests
	Machine    Machine
	State      *durable.Dir // [linux.StateDir]
	Host       string       // host ID
	Controller bool         // this host is a controller
	Contained  bool         // this host is a container

	Config      func() *spec.Config // the configuration in use, or nil; a change yields another pointer
	SyslogError func() error        // why the log server is unreachable, or nil
	Reconcile   func(source string, conditions []api.Condition)
	Log         *slog.Logger

	failure atomic.Value // string: the settings that are not applied

	applied   *spec.Config
	retryAt   time.Time // zero after a success
	kernel    string    // the last content of kernelSpecFile that was applied without errors
	pending   []string  // changes of the kernel that wait for a restart
	zoneStale bool      // the control plane started in another time zone
	ptp       ptpStatus
}

const (
	interval      = 5 * time.Second
	retryInterval = time.Minute
	passTimeout   = 3 * time.Minute
)

func (a *Agent) path(name string) string { return filepath.Join(a.Root, name) }

func (a *Agent) exists(name string) bool { return linux.Exists(a.path(name)) }

// Report adds the features of the release, and the errors of settings. It must follow the configuration's part.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	if linux.HasTimeZone(a.Root, "UTC") {
		r.Supports = append(r.Supports, api.TimeZones)
	}
	if a.exists(ptp4l) {
		r.Supports = append(r.Supports, api.PrecisionTime)
	}
	if text, _ := a.failure.Load().(string); text != "" && r.ConfigError == "" {
		r.ConfigError = text
		r.AddReason(text)
	}
	return nil
}

// Run reconciles until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	for ; ctx.Err() == nil; sleep.Aligned(ctx, interval) {
		if c := a.Config(); c != nil {
			a.reconcile(ctx, c)
		}
	}
	return nil
}

func (a *Agent) reconcile(ctx context.Context, c *spec.Config) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	if c != a.applied || !a.retryAt.IsZero() && time.Now().After(a.retryAt) {
		err := errors.Join(a.applyEgress(ctx, c), a.applyZone(c), a.applyKernel(ctx, c), a.applyPTP(ctx, c.PTP))
		a.applied = c
		a.retryAt = (time.Time{})
		if err != nil {
			a.retryAt = time.Now().Add(retryInterval)
		}
		if a.failure.Swap(oneLine(err)) != oneLine(err) && err != nil {
			a.Log.Error("cannot apply settings", "error", err)
		}
	}
	conditions := slices.Concat(a.checkPTP(ctx, c), a.checkRestart(c))
	if err := a.SyslogError(); err != nil {
		conditions = append(conditions, a.condition(c, "log-receiver-lost", "", err.Error())...)
	}
	a.Reconcile("settings", conditions)
}

// applyEgress restarts containerd, which reads its proxy and the CAs only once. Containers keep running.
func (a *Agent) applyEgress(ctx context.Context, c *spec.Config) error {
	if err := writeEgress(a.Root, c); err != nil || !a.exists(runtimeEnv) {
		return err
	}
	unit := component.Unit{Name: "containerd.service", Reads: []string{runtimeEnv}}
	state, err := a.Machine.UnitState(ctx, unit.Name)
	if err != nil || state == "inactive" || component.Runs(ctx, a.Machine, a.Root, unit, state) == nil {
		return err
	}
	return a.Machine.StartUnit(ctx, unit.Name)
}

func (a *Agent) applyZone(c *spec.Config) error {
	if err := writeZone(a.Root, c.TimeZone); err != nil {
		return err
	}
	atBoot, err := os.ReadFile(a.path(bootZoneFile))
	a.zoneStale = a.Controller && string(atBoot) != c.TimeZone
	return ignoreMissing(err)
}

// sysctls returns the sysctls of a configuration. By default Linux answers ARP for all its addresses on every NIC, so a
// subnet on the wrong link would reach other hosts and pass its trial, and two networks could share one path.
func sysctls(c *spec.Config) map[string]string {
	if c.Network == nil {
		return c.Sysctl
	}
	all := map[string]string{"net.ipv4.conf.all.arp_ignore": "1"}
	maps.Copy(all, c.Sysctl)
	return all
}

// applyKernel has [Kernel] apply the modules and sysctls, and reads its status.
func (a *Agent) applyKernel(ctx context.Context, c *spec.Config) error {
	want, err := json.Marshal(spec.System{Sysctl: sysctls(c), Modules: c.Modules})
	if err != nil || string(want) == a.kernel {
		return err
	}
	a.kernel = ""
	unset := len(sysctls(c))+len(c.Modules) == 0
	file := linux.StateDir + "/" + kernelSpecFile
	if !unset || a.exists(file) {
		if err := a.runKernelUnit(ctx, want); err != nil {
			return err
		}
	}
	status, err := readKernelStatus(a.Root)
	if err != nil {
		return err
	}
	a.pending = status.Pending
	if status.Error != "" {
		return errors.New(status.Error)
	}
	a.kernel = string(want)
	if unset && a.exists(file) {
		return os.Remove(a.path(file))
	}
	return nil
}

func (a *Agent) runKernelUnit(ctx context.Context, want []byte) error {
	err := component.File{Path: bootedFile, Mode: 0o644}.Write(a.Root)
	if have, _ := a.State.Read(kernelSpecFile); err == nil && !slices.Equal(have, want) {
		err = a.State.Write(kernelSpecFile, want)
	}
	if err == nil {
		err = a.Machine.StopUnit(ctx, kernelUnit) // it remains active after a run
	}
	if err != nil {
		return err
	}
	return a.Machine.RunUnit(ctx, kernelUnit)
}

func (a *Agent) checkRestart(c *spec.Config) []api.Condition {
	causes := slices.Clone(a.pending)
	if a.zoneStale {
		causes = append(causes, "the time zone of the console and of notifications")
	}
	if len(causes) == 0 {
		return nil
	}
	return a.condition(c, "restart-required", "", "a restart is required to apply "+strings.Join(causes, ", "))
}

// condition returns one condition of this host, or of a part of it, with the severity and command of its kind.
func (a *Agent) condition(c *spec.Config, kind, part, text string) []api.Condition {
	k, _ := catalogue.Of(c.Alarms, kind)
	return []api.Condition{{
		Kind: kind, Entity: "host/" + a.Host + part, Severity: api.Severity(k.Severity), Text: c.Hostname + ": " + text,
		Next: k.Remedy[0].Fill(map[string]string{"HOST": c.Hostname}),
	}}
}
