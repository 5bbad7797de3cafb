package spec

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// System holds the settings of a host's operating system that need no new release.
type System struct {
	// Proxy is the HTTP proxy for alarm receivers, S3 backups and containerd. Only an admin can change it.
	Proxy *Proxy `json:"proxy,omitempty" title:"HTTP proxy"`
	// CertificateAuthorities holds CA certificates (PEM) that hosts trust in addition to the public CAs. Only an admin
	// can change it.
	CertificateAuthorities string `json:"certificateAuthorities,omitempty" title:"Certificate authorities"`
	// TimeZone is the name of a zone in the IANA database. If empty, hosts use that of their release, normally UTC.
	TimeZone string `json:"timeZone,omitempty" title:"Time zone" example:"Europe/Berlin"`
	// Sysctl sets kernel parameters, by the names that sysctl -a lists. Only an admin can change it.
	Sysctl map[string]string `json:"sysctl,omitempty" title:"Kernel parameters" example:"{vm.max_map_count: '262144'}"`
	// Modules are the kernel modules to load. Only an admin can change them.
	Modules []Module `json:"modules,omitempty" title:"Kernel modules"`
	// PTP synchronizes the clock by the Precision Time Protocol (IEEE 1588) instead of NTP.
	PTP *PTP `json:"ptp,omitempty" title:"Precision time"`
	// Syslog sends each host's journal to a syslog server over TLS. Only an admin can change it.
	Syslog *Syslog `json:"syslog,omitempty" title:"Log server"`
	// UPS lets the site shut down before the battery of its UPS is empty. Only an admin can change it, and no host can
	// override it.
	UPS *UPS `json:"ups,omitempty" title:"UPS"`
}

// Module is a kernel module of the release.
type Module struct {
	// Name is the name of the module, as lsmod lists it.
	Name string `json:"name" example:"nbd"`
	// Options are the module's parameters, each as NAME=VALUE. For a loaded module, they change at the next boot.
	Options []string `json:"options,omitempty" example:"[nbds_max=4]"`
}

// KernelName returns the name in /sys/module. modprobe does not distinguish hyphens from underscores.
func (m Module) KernelName() string { return strings.ReplaceAll(m.Name, "-", "_") }

// PTP configures a host as a PTP client. The values must match those of the grandmaster.
type PTP struct {
	// Interface is the kernel's name of the network interface on which PTP runs.
	Interface string `json:"interface" example:"eno1"`
	// Domain is the PTP domain number.
	Domain int `json:"domain,omitempty" minimum:"0" maximum:"127" example:"24"`
	// Transport is the network transport of PTP messages.
	Transport string `json:"transport,omitempty" enum:"UDPv4,UDPv6,L2" default:"UDPv4"`
	// DelayMechanism selects how the path delay is measured: end to end, or peer to peer.
	DelayMechanism string `json:"delayMechanism,omitempty" enum:"E2E,P2P" default:"E2E"`
	// Timestamping selects the source of timestamps. Use software if the NIC has no PTP hardware clock.
	Timestamping string `json:"timestamping,omitempty" enum:"hardware,software" default:"hardware"`
}

// Defaults returns the settings with defaults for all unset fields.
func (p PTP) Defaults() PTP {
	p.Transport = cmp.Or(p.Transport, "UDPv4")
	p.DelayMechanism = cmp.Or(p.DelayMechanism, "E2E")
	p.Timestamping = cmp.Or(p.Timestamping, "hardware")
	return p
}

// Syslog is a server that receives logs over TLS (RFC 5425).
type Syslog struct {
	// Server is HOST or HOST:PORT; the default port is 6514. Its certificate must come from a public CA or from one of
	// certificateAuthorities.
	Server string `json:"server" example:"logs.example:6514"`
}

// Address returns the server as HOST:PORT.
func (s *Syslog) Address() string {
	if _, _, err := net.SplitHostPort(s.Server); err == nil {
		return s.Server
	}
	return net.JoinHostPort(strings.Trim(s.Server, "[]"), "6514")
}

// ChangedSettings returns the JSON names of the settings that differ in next.
func (s *System) ChangedSettings(next *System) (names []string) {
	add := func(name string, same bool) {
		if !same {
			names = append(names, name)
		}
	}
	add("proxy", s.Proxy.equal(next.Proxy))
	add("certificateAuthorities", s.CertificateAuthorities == next.CertificateAuthorities)
	add("timeZone", s.TimeZone == next.TimeZone)
	add("sysctl", maps.Equal(s.Sysctl, next.Sysctl))
	add("modules", slices.EqualFunc(s.Modules, next.Modules, func(a, b Module) bool {
		return a.Name == b.Name && slices.Equal(a.Options, b.Options)
	}))
	add("ptp", reflect.DeepEqual(s.PTP, next.PTP))
	add("syslog", reflect.DeepEqual(s.Syslog, next.Syslog))
	add("ups", reflect.DeepEqual(s.UPS, next.UPS))
	return names
}

// UsedSettings returns the JSON names of the settings that are set.
func (s *System) UsedSettings() []string { return s.ChangedSettings(&System{}) }

// SysctlPath returns the path of a sysctl below /proc/sys. A slash in its name is a dot in an interface's name.
func SysctlPath(name string) string { return strings.NewReplacer(".", "/", "/", ".").Replace(name) }

var (
	zoneName     = regexp.MustCompile(`^[A-Z][\w+-]*(/[A-Z][\w+-]*)*$`)
	sysctlName   = regexp.MustCompile(`^[a-z]+\.[\w-]+([./][\w-]+)*$`)
	moduleName   = regexp.MustCompile(`^\w[\w-]*$`)
	moduleOption = regexp.MustCompile(`^\w[\w.-]*=[\w.,:;/+*@=-]+$`)
	ptpInterface = regexp.MustCompile(`^\w[\w.-]{0,14}$`)
)

const maxAuthorities = 64 << 10 // bytes; the store has a copy for each host

func (s *System) validateSystem() error {
	switch text := s.CertificateAuthorities; {
	case len(text) > maxAuthorities:
		return errors.New(`cannot use "certificateAuthorities": it exceeds 64 KiB; leave out the public CAs`)
	case !areCertificates(text) || strings.Count(text, "-----BEGIN") != len(s.TrustedCertificates()):
		return errors.New(`cannot use "certificateAuthorities": want complete certificates in PEM and no keys; ` +
			"in YAML, begin the value with |")
	case s.TimeZone != "" && !zoneName.MatchString(s.TimeZone):
		return fmt.Errorf("cannot use time zone %q (timeZone): want a name such as Europe/Berlin", s.TimeZone)
	}
	return cmp.Or(s.Proxy.validate(), validateSysctl(s.Sysctl), validateModules(s.Modules), s.PTP.validate(),
		s.Syslog.validate(), s.UPS.validate())
}

// TrustedCertificates returns the certificates in CertificateAuthorities.
func (s *System) TrustedCertificates() []*x509.Certificate {
	return certificatesIn(s.CertificateAuthorities)
}

func certificatesIn(text string) (list []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			list = append(list, c)
		}
	}
	return list
}

func validateSysctl(values map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !sysctlName.MatchString(name) {
			return fmt.Errorf("cannot use sysctl %q: want a name as sysctl -a lists it, such as vm.swappiness", name)
		}
		// sysctl -a separates numbers by tabs.
		if value := strings.ReplaceAll(values[name], "\t", " "); !isPlain(value) || strings.TrimSpace(value) == "" {
			return fmt.Errorf("cannot set sysctl %q to %q: want a value on one line", name, values[name])
		}
	}
	return nil
}

func validateModules(list []Module) error {
	seen := map[string]bool{}
	for _, m := range list {
		if !moduleName.MatchString(m.Name) {
			return fmt.Errorf("cannot use module %q: want its name as lsmod lists it, such as vfio_pci", m.Name)
		}
		if seen[m.KernelName()] {
			return fmt.Errorf("cannot use module %q twice: put all its options into one entry of modules", m.Name)
		}
		seen[m.KernelName()] = true
		for _, option := range m.Options {
			if !moduleOption.MatchString(option) {
				return fmt.Errorf("cannot use option %q of module %s: want one NAME=VALUE, without spaces; "+
					"quote it if it has a comma", option, m.Name)
			}
		}
	}
	return nil
}

func (p *PTP) validate() error {
	switch {
	case p == nil:
		return nil
	case !ptpInterface.MatchString(p.Interface):
		return fmt.Errorf("cannot use interface %q (ptp): want its name in the kernel, such as eno1", p.Interface)
	case p.Domain < 0 || p.Domain > 127:
		return fmt.Errorf(`cannot use domain "%d" (ptp): want 0 to 127`, p.Domain)
	}
	choice := func(field, value string, valid ...string) error {
		if value == "" || slices.Contains(valid, value) {
			return nil
		}
		return fmt.Errorf("cannot use %s %q (ptp): want %s", field, value, strings.Join(valid, " or "))
	}
	return cmp.Or(choice("transport", p.Transport, "UDPv4", "UDPv6", "L2"),
		choice("delayMechanism", p.DelayMechanism, "E2E", "P2P"),
		choice("timestamping", p.Timestamping, "hardware", "software"))
}

func (s *Syslog) validate() error {
	if s == nil {
		return nil
	}
	if host, port, err := net.SplitHostPort(s.Address()); err != nil || !isServer(host, port) {
		return fmt.Errorf("cannot use log server %q (syslog): want HOST or HOST:PORT, without a scheme", s.Server)
	}
	return nil
}

func isServer(host, port string) bool {
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0 && (isAddress(host) || isDomainName(host))
}
