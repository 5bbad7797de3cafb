package config

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/spelling"
)

// checkSystem refuses the time zones, sysctls and modules that a change adds and that do not exist. The reference is
// this controller's own system. If that cannot decide, the value is accepted, and the host reports any error.
func (m *Manager) checkSystem(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	root := m.config.Root
	if root == "" {
		return nil
	}
	var errs []error
	if zone := next.TimeZone; zone != have.TimeZone && zone != "" && linux.HasTimeZone(root, "UTC") &&
		!linux.HasTimeZone(root, zone) {
		errs = append(errs, fmt.Errorf("cannot use time zone %q (timeZone): it is unknown; %s", zone,
			suggestZone(filepath.Join(root, linux.ZoneDir), zone)))
	} else if zone != have.TimeZone {
		errs = append(errs, next.CheckTimeZone())
	}
	for _, name := range slices.Sorted(maps.Keys(next.Sysctl)) {
		value := next.Sysctl[name]
		if needed := kubeletSysctl(name); next.Kubernetes != nil && needed != "" && value != needed {
			errs = append(errs, fmt.Errorf("cannot use sysctl %q: Kubernetes needs %s; remove it", name, needed))
		} else if value != have.Sysctl[name] {
			errs = append(errs, checkSysctl(root, name, value))
		}
	}
	if self := store.Hosts().Peek(tx, m.config.Host); self != nil && sameRelease(self, h) {
		errs = append(errs, checkModules(root, have.Modules, next.Modules), checkUPSDriver(root, have.UPS, next.UPS))
	}
	return api.Invalid.Wrap(errors.Join(errs...))
}

// checkProxy refuses a new proxy on a controller itself, to which it would send no notification.
func checkProxy(h *api.Host, have, next *spec.Config) error {
	if next.Proxy == nil || have.Proxy != nil && have.Proxy.URL == next.Proxy.URL || !h.Personality.RunsControlPlane() {
		return nil
	}
	server := strings.ToLower(hostOf(next.Proxy.URL))
	address, _ := netip.ParseAddr(server)
	virtual := slices.ContainsFunc(next.SiteAddresses, func(a string) bool { return strings.HasPrefix(a, server+"/") })
	if server == "localhost" || server == h.Name || virtual || address.IsLoopback() ||
		address.IsValid() && (member{h, next}).uses(address) {
		return api.Invalid.Errorf("cannot use proxy %q: it is on controller %s; use a proxy on another machine",
			next.Proxy.URL, h.Name)
	}
	return nil
}

func sameRelease(a, b *api.Host) bool {
	x := a.Software.Running
	y := b.Software.Running
	return a.ID == b.ID || x != nil && y != nil && x.Digest == y.Digest
}

// kubeletSysctl returns the value without which the kubelet does not start or pods have no network, or "".
func kubeletSysctl(name string) string {
	return map[string]string{
		"vm.overcommit_memory": "1", "vm.panic_on_oom": "0", "kernel.panic": "10", "kernel.panic_on_oops": "1",
		"kernel.keys.root_maxkeys": "1000000", "kernel.keys.root_maxbytes": "25000000", "net.ipv4.ip_forward": "1",
		"net.ipv4.conf.all.forwarding": "1", // another name of ip_forward
	}[name]
}

var (
	perInterface = regexp.MustCompile(`^(net/ipv[46]/(?:conf|neigh))/[^/]+/`)
	// ofModule matches the sysctls that exist only while their module is loaded.
	ofModule = regexp.MustCompile(`^(net/(netfilter/)?nf_conntrack_|net/(bridge|sctp|mpls|rdma_ucm|ipv4/vs)/|` +
		`fs/(nfs|xfs)/|sunrpc/|dev/[^/]+/)`)
	numbers = regexp.MustCompile(`^\s*(-?(\d+|0x[[:xdigit:]]+)\s*)+$`)
	// notNumeric matches masks, lists and names, whose current value may look like a number.
	notNumeric = regexp.MustCompile(`(mask|bitmap|ports|name|pattern)$`)
)

func checkSysctl(root, name, value string) error {
	dir := filepath.Join(root, "proc/sys")
	relative := spec.SysctlPath(name)
	if prefix := ofModule.FindString(relative); prefix != "" {
		if loaded, _ := filepath.Glob(dir + "/" + prefix + "*"); len(loaded) == 0 {
			return nil
		}
	}
	file := filepath.Join(dir, relative)
	if !linux.Exists(file) {
		file = filepath.Join(dir, perInterface.ReplaceAllString(relative, "$1/lo/"))
	}
	info, err := os.Stat(file)
	switch {
	case err != nil || info.IsDir():
		next := "sysctl -a on a host lists the names"
		if near := spelling.Nearest(path.Base(file), siblings(file)); near != "" {
			next = "did you mean " + strings.TrimSuffix(name, path.Base(file)) + near + "?"
		}
		return fmt.Errorf("cannot use sysctl %q: the kernel does not have it; %s", name, next)
	case info.Mode()&0o200 == 0:
		return fmt.Errorf("cannot use sysctl %q: it is read-only; remove it", name)
	}
	current, _ := os.ReadFile(file) // some are write-only
	if numbers.Match(current) && !numbers.MatchString(value) && !notNumeric.MatchString(name) {
		return fmt.Errorf("cannot set sysctl %q to %q: want integers without a unit, such as %s", name, value,
			strings.Join(strings.Fields(string(current)), " "))
	}
	return nil
}

func checkModules(root string, have, next []spec.Module) error {
	var known []string
	for _, m := range next {
		if slices.ContainsFunc(have, func(old spec.Module) bool { return old.Name == m.Name }) {
			continue
		}
		if known == nil {
			known = releaseModules(root)
		}
		if known != nil && !slices.Contains(known, m.KernelName()) {
			return fmt.Errorf("cannot use module %q: the release does not have it; %s", m.Name,
				suggest(m.KernelName(), known, "keep it in kernel.modules of the recipe"))
		}
	}
	return nil
}

// checkUPSDriver refuses a new driver that the release's NUT does not have.
func checkUPSDriver(root string, have, next *spec.UPS) error {
	if next == nil || next.Driver == "" || have != nil && have.Driver == next.Driver {
		return nil
	}
	drivers := linux.UPSDrivers(root)
	if len(drivers) == 0 || slices.Contains(drivers, next.Driver) {
		return nil
	}
	return fmt.Errorf("cannot use %q as ups.driver: the release does not have it; %s", next.Driver,
		suggest(next.Driver, drivers, "NUT's hardware compatibility list names the driver of each model"))
}

// releaseModules returns the names of the loadable and the built-in modules.
func releaseModules(root string) (names []string) {
	dirs, _ := filepath.Glob(filepath.Join(root, "usr/lib/modules/*"))
	for _, dir := range dirs {
		for _, index := range []string{"modules.dep", "modules.builtin"} {
			text, _ := os.ReadFile(filepath.Join(dir, index))
			for line := range strings.Lines(string(text)) {
				file, _, _ := strings.Cut(line, ".ko")
				names = append(names, spec.Module{Name: path.Base(file)}.KernelName())
			}
		}
	}
	return names
}

// siblings returns the other names in the directory of a file.
func siblings(file string) (names []string) {
	entries, _ := os.ReadDir(filepath.Dir(file))
	for _, e := range entries {
		if e.Name() != filepath.Base(file) {
			names = append(names, e.Name())
		}
	}
	return names
}

// suggestZone proposes the full name of a time zone whose city is misspelled, or whose region is missing or wrong.
func suggestZone(dir, zone string) string {
	city := path.Base(zone)
	regions, _ := os.ReadDir(dir)
	for _, region := range regions {
		name := region.Name() + "/" + city
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && info.Mode().IsRegular() {
			return "did you mean " + name + "?"
		}
	}
	near := path.Join(path.Dir(zone), spelling.Nearest(city, siblings(filepath.Join(dir, zone))))
	if info, err := os.Stat(filepath.Join(dir, near)); err == nil && info.Mode().IsRegular() {
		return "did you mean " + near + "?"
	}
	return "want a name such as Europe/Berlin"
}

func suggest(word string, known []string, otherwise string) string {
	if near := spelling.Nearest(word, known); near != "" {
		return "did you mean " + near + "?"
	}
	return otherwise
}
