package tunnel

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Kind is a kind of target.
type Kind string

// The kinds of targets.
const (
	VM        Kind = "vm"
	Service   Kind = "service"
	BMC       Kind = "bmc"
	OpenStack Kind = "openstack"
)

// AddressHeader is the header of a response with the address and port that the site has found for a target.
const AddressHeader = "Roost-Tunnel-Address" // frozen: part of the routes

const maxName = 255 // bytes, as for a server in nova

// label is a DNS label (RFC 1123), as Kubernetes requires for the names of namespaces and services.
var label = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// ErrSyntax means that a target has none of the known forms.
var ErrSyntax = errors.New("want vm/NAME:PORT, service/NAMESPACE/NAME:PORT, bmc/HOST[:PORT] or openstack")

// Target names the far end of a tunnel. Only the site resolves it to an address.
type Target struct {
	Kind      Kind
	Namespace string // namespace of a service
	Name      string // name or ID of a VM, a service or a host
	Port      uint16 // TCP port; 0: the web interface of a BMC, or Keystone
}

// ParseTarget parses the text that [Target.String] returns.
func ParseTarget(text string) (t Target, err error) {
	if i := strings.LastIndex(text, ":"); i >= 0 {
		t.Port, err = ParsePort(text[i+1:])
		if err != nil {
			return Target{}, err
		}
		text = text[:i]
	}
	kind, name, _ := strings.Cut(text, "/")
	t.Kind = Kind(kind)
	t.Name = name
	if t.Kind == Service {
		t.Namespace, t.Name, _ = strings.Cut(name, "/")
	}
	return t, t.Validate()
}

// ParsePort parses the number of a TCP port.
func ParsePort(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("want a port from 1 to 65535, not %.20q", text)
	}
	return uint16(port), nil
}

// Validate returns an error unless the target has the fields of its kind.
func (t Target) Validate() error {
	isNamed := strings.Trim(t.Name, "./") != "" && len(t.Name) <= maxName // a path would lose the other names
	valid := map[Kind]bool{
		VM:        isNamed && t.Port != 0,
		Service:   label.MatchString(t.Namespace) && label.MatchString(t.Name) && t.Port != 0,
		BMC:       isNamed,
		OpenStack: t.Name == "",
	}
	if !valid[t.Kind] {
		return ErrSyntax
	}
	return nil
}

// String returns the target as users write it, such as vm/web:22.
func (t Target) String() string {
	text := string(t.Kind)
	if t.Namespace != "" {
		text += "/" + t.Namespace
	}
	if t.Name != "" {
		text += "/" + t.Name
	}
	if t.Port != 0 {
		text += ":" + strconv.Itoa(int(t.Port))
	}
	return text
}

// Path returns the path of the target's route.
func (t Target) Path() string {
	name := url.PathEscape(t.Name)
	switch t.Kind {
	case VM:
		return "/v1/vms/" + name + "/tunnel"
	case Service:
		return "/v1/kubernetes/services/" + url.PathEscape(t.Namespace) + "/" + name + "/tunnel"
	case BMC:
		return "/v1/hosts/" + name + "/bmc/tunnel"
	}
	return "/v1/openstack/tunnel"
}
