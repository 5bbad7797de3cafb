package settings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images/durable"
)

const (
	kernelUnit = "roost-kernel.service"
	// kernelSpecFile, in the state directory, has the desired sysctls and modules. The unit runs only if it exists.
	kernelSpecFile   = "kernel-settings.json"
	kernelStatusFile = runDir + "/kernel.json"
	bootedFile       = runDir + "/booted" // exists once the daemon has started the unit

	// These sort after the release's files, and so override them.
	modprobeFile = "etc/modprobe.d/zz-roost.conf"
	sysctlFile   = "etc/sysctl.d/zz-roost.conf"
)

// kernelStatus records how the settings have changed the kernel since it booted.
type kernelStatus struct {
	Original map[string]*string `json:"original"` // values of sysctls before their first change; nil if unknown
	Loaded   map[string]string  `json:"loaded"`   // options of the modules that the settings loaded
	Initrd   map[string]bool    `json:"initrd"`   // modules that were loaded before any file could be read

	Pending []string `json:"pending"` // changes that wait for a restart
	Error   string   `json:"error"`
}

func readKernelStatus(root string) (*kernelStatus, error) {
	s := &kernelStatus{Original: map[string]*string{}, Loaded: map[string]string{}, Initrd: map[string]bool{}}
	_, err := durable.ReadJSON(linux.ReadOnly(root).Read, kernelStatusFile, s)
	return s, err
}

func (s *kernelStatus) write(root string) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return component.File{Path: kernelStatusFile, Mode: 0o600, Text: string(text)}.Write(root)
}

// Kernel applies modules and sysctls to the running kernel.
type Kernel struct {
	Root      string // root directory; / outside of tests
	Contained bool   // the kernel belongs to another machine
	Run       func(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
}

// Apply applies the settings that the [Agent] has stored. The errors of settings are left for the agent to report,
// because a failed unit would fail the host.
func (k Kernel) Apply(ctx context.Context) error {
	var want spec.System
	if _, err := durable.ReadJSON(linux.ReadOnly(k.path(linux.StateDir)).Read, kernelSpecFile, &want); err != nil {
		return err
	}
	if k.Contained {
		want.Modules = nil
		maps.DeleteFunc(want.Sysctl, func(name, _ string) bool { return !strings.HasPrefix(name, "net.") })
	}
	s, err := readKernelStatus(k.Root)
	if err != nil {
		return err
	}
	s.Pending = nil
	s.Error = oneLine(k.attempt(fmt.Sprintln(want.Modules, want.Sysctl), func() error {
		return errors.Join(k.modules(ctx, s, want.Modules), k.sysctls(ctx, s, want.Sysctl))
	}))
	slices.Sort(s.Pending)
	return s.write(k.Root)
}

// attempt calls apply, unless it has not returned twice in a row with the same settings. They would otherwise crash
// the kernel at every boot, before the host can receive others. A full disk must not prevent the attempt.
func (k Kernel) attempt(settings string, apply func() error) error {
	const file = "attempts"
	dir, err := durable.Open(k.path(linux.StateDir+"/kernel"), 0o600)
	if err != nil {
		return apply()
	}
	recorded, _ := dir.Read(file)
	attempts := strings.Count(string(recorded), settings)
	if attempts >= 2 {
		return errors.New("modules and sysctl are not applied, because they stopped the host twice; change them")
	}
	_ = dir.Write(file, []byte(strings.Repeat(settings, attempts+1)))
	err = apply()
	_ = dir.Remove(file)
	return err
}

func (k Kernel) path(name string) string { return filepath.Join(k.Root, name) }

func (k Kernel) isLoaded(module string) bool {
	return linux.Exists(k.path("sys/module/" + module + "/initstate"))
}

func (k Kernel) modules(ctx context.Context, s *kernelStatus, list []spec.Module) error {
	file := component.File{Path: modprobeFile, Mode: 0o644}
	wasLoaded := map[string]bool{} // read first: one module may load another, which then gets its options
	for _, m := range list {
		name := m.KernelName()
		wasLoaded[name] = k.isLoaded(name)
		if !linux.Exists(k.path(bootedFile)) {
			s.Initrd[name] = wasLoaded[name]
		}
		if len(m.Options) > 0 {
			file.Text += "options " + name + " " + strings.Join(m.Options, " ") + "\n"
		}
	}
	if err := file.Write(k.Root); err != nil {
		return err
	}
	for name := range s.Loaded {
		if _, wanted := wasLoaded[name]; !wanted && k.isLoaded(name) {
			s.Pending = append(s.Pending, "the removal of module "+name)
		}
	}
	var errs []error
	for _, m := range list {
		if err := k.module(ctx, s, m, wasLoaded[m.KernelName()]); err != nil {
			errs = append(errs, fmt.Errorf("cannot use module %q: %w", m.Name, err))
		}
	}
	return errors.Join(errs...)
}

func (k Kernel) module(ctx context.Context, s *kernelStatus, m spec.Module, wasLoaded bool) error {
	name := m.KernelName()
	options := strings.Join(m.Options, " ")
	if err := k.checkOptions(ctx, m); err != nil {
		return err
	}
	if !wasLoaded {
		if _, err := k.Run(ctx, nil, "modprobe", name); err != nil {
			return err
		}
		s.Loaded[name] = options
	}
	if options != "" && (s.Initrd[name] || !k.isLoaded(name)) {
		return errors.New("it is built in or the initrd loads it, so options have no effect; remove them")
	}
	if s.Loaded[name] != options {
		s.Pending = append(s.Pending, "the options of module "+name)
	}
	return nil
}

// checkOptions rejects unknown options, which the kernel would ignore.
func (k Kernel) checkOptions(ctx context.Context, m spec.Module) error {
	if len(m.Options) == 0 {
		return nil
	}
	out, err := k.Run(ctx, nil, "modinfo", "--parameters", m.KernelName())
	if err != nil {
		return err
	}
	known := strings.ReplaceAll("\ndyndbg:\nasync_probe:\n"+string(out), "-", "_") // every module has these two
	for _, option := range m.Options {
		name, _, _ := strings.Cut(option, "=")
		if !strings.Contains(known, "\n"+strings.ReplaceAll(name, "-", "_")+":") {
			return fmt.Errorf("it has no option %q; modinfo --parameters %s lists them", name, m.Name)
		}
	}
	return nil
}

// sysctls also writes sysctl.d(5), from which systemd sets those of interfaces that appear later.
func (k Kernel) sysctls(ctx context.Context, s *kernelStatus, want map[string]string) error {
	names := slices.Sorted(maps.Keys(want))
	file := component.File{Path: sysctlFile, Mode: 0o644}
	for _, name := range names {
		file.Text += "-" + name + " = " + want[name] + "\n" // with the hyphen, an error does not fail systemd-sysctl
		if _, recorded := s.Original[name]; !recorded {
			s.Original[name] = nil
			if value, err := os.ReadFile(k.sysctlPath(name)); err == nil {
				s.Original[name] = new(strings.TrimSpace(string(value)))
			}
		}
	}
	if err := errors.Join(s.write(k.Root), file.Write(k.Root)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.Original)) {
		switch _, wanted := want[name]; {
		case wanted:
		case k.restore(ctx, name, s.Original[name]):
			delete(s.Original, name)
		default:
			s.Pending = append(s.Pending, "the removal of sysctl "+name)
		}
	}
	var errs []error
	for _, name := range names {
		if err := k.set(name, want[name]); err != nil {
			errs = append(errs, fmt.Errorf("cannot set sysctl %q to %q: %w; correct its value or interface, "+
				"or add its module to modules", name, want[name], err))
		}
	}
	return errors.Join(errs...)
}

func (k Kernel) sysctlPath(name string) string { return k.path("proc/sys/" + spec.SysctlPath(name)) }

// restore reports whether it could undo a sysctl. A value that was recorded at boot is the kernel's default, so that of
// the release is applied after it.
func (k Kernel) restore(ctx context.Context, name string, original *string) bool {
	if !linux.Exists(k.sysctlPath(name)) {
		return true
	}
	if original == nil || k.set(name, *original) != nil {
		return false
	}
	_, err := k.Run(ctx, nil, "/usr/lib/systemd/systemd-sysctl", "--prefix="+name)
	return err == nil
}

// set skips a value that is already set, because some sysctls can be written only once.
func (k Kernel) set(name, value string) error {
	have, err := os.ReadFile(k.sysctlPath(name))
	if err == nil && slices.Equal(strings.Fields(string(have)), strings.Fields(value)) {
		return nil
	}
	f, err := os.OpenFile(k.sysctlPath(name), os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value + "\n")
	return errors.Join(err, f.Close())
}
