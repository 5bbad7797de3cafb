package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// switches is a host with as much of Open vSwitch as uplinks need: bridges with their ports.
type switches struct {
	openstacktest.Machine
	bridges map[string][]string
	mapping string
	down    map[string]bool // interfaces
	acts    int
}

// The second card has a VLAN and a bridge on top, which have its address.
const cards = `[{"ifname": "lo", "address": "00:00:00:00:00:00", "linkinfo": {}, "addr_info": [{"local": "127.0.0.1", "scope": "host"}]},
	{"ifname": "eth0", "address": "52:54:00:00:00:0a", "flags": ["UP"], "addr_info": [{"local": "10.0.0.2", "scope": "global"}]},
	{"ifname": "phy-plant", "address": "52:54:00:00:00:0b", "linkinfo": {"info_kind": "tun"}, "addr_info": []},
	{"ifname": "eth1", "address": "52:54:00:00:00:0b", "flags": [%s], "addr_info": [{"local": "fe80::1", "scope": "link"}]},
	{"ifname": "eth2", "address": "52:54:00:00:00:0b", "permaddr": "52:54:00:00:00:0c", "flags": ["UP"], "addr_info": []}]`

func (s *switches) Run(_ context.Context, _ []byte, program string, args ...string) ([]byte, error) {
	line := strings.Join(args, " ")
	if program == "ip" && line == "-details -json address" {
		state := `"UP"`
		if s.down["eth1"] {
			state = ""
		}
		return fmt.Appendf(nil, cards, state), nil
	}
	if program == "ip" {
		s.acts++
		delete(s.down, args[3])
		return nil, nil
	}
	commands := strings.Split(strings.TrimPrefix(line, "--timeout=20 "), "-- ")
	switch words := strings.Fields(commands[0]); {
	case len(words) == 0:
		s.acts++
		return nil, s.change(commands[1:])
	case words[0] == "list-br":
		return []byte(strings.Join(slices.Sorted(maps.Keys(s.bridges)), "\n") + "\n"), nil
	case words[0] == "list-ports":
		return []byte(strings.Join(s.bridges[words[1]], "\n") + "\n"), nil
	case line == "--timeout=20 --if-exists get Open_vSwitch . external_ids:ovn-bridge-mappings":
		return []byte(s.mapping + "\n"), nil
	}
	return nil, errors.New("cannot parse " + line)
}

func (s *switches) change(commands []string) error {
	for _, command := range commands {
		words := strings.Fields(command)
		switch {
		case words[0] == "add-br" && s.bridges[words[1]] == nil:
			s.bridges[words[1]] = []string{}
		case words[0] == "del-br" && s.bridges[words[1]] != nil:
			delete(s.bridges, words[1])
		case words[0] == "add-port" && !slices.Contains(slices.Concat(slices.Collect(maps.Values(s.bridges))...),
			words[2]):
			s.bridges[words[1]] = append(s.bridges[words[1]], words[2])
		case words[0] == "del-port" && slices.Contains(s.bridges[words[1]], words[2]):
			s.bridges[words[1]] = slices.DeleteFunc(s.bridges[words[1]], func(p string) bool { return p == words[2] })
		case words[0] == "set" && words[1] == "Bridge" && words[3] == "datapath_type=netdev":
		case words[0] == "remove":
			s.mapping = ""
		case words[0] == "set":
			s.mapping = strings.TrimPrefix(words[3], "external_ids:ovn-bridge-mappings=")
		default:
			return errors.New("cannot do " + command)
		}
	}
	return nil
}

// TestUplinks leads physical networks over one interface, then another, then none, and finds nothing to do in between.
func TestUplinks(t *testing.T) {
	const first, second = "52:54:00:00:00:0B", "52:54:00:00:00:0c"
	s := &switches{bridges: map[string][]string{"br-int": {"patch-x"}}, down: map[string]bool{"eth1": true}}
	for n, step := range []struct {
		physical map[string]string
		bridges  string
		mapping  string
	}{
		{nil, "map[br-int:[patch-x]]", ""},
		{map[string]string{"plant": first}, "map[br-int:[patch-x] phy-plant:[eth1]]", `"plant:phy-plant"`},
		{
			map[string]string{"plant": first, "yard": ""}, "map[br-int:[patch-x] phy-plant:[eth1] phy-yard:[]]",
			`"plant:phy-plant,yard:phy-yard"`,
		},
		{
			map[string]string{"plant": second, "yard": first}, "map[br-int:[patch-x] phy-plant:[eth2] phy-yard:[eth1]]",
			`"plant:phy-plant,yard:phy-yard"`,
		},
		{map[string]string{"yard": second}, "map[br-int:[patch-x] phy-yard:[eth2]]", `"yard:phy-yard"`},
		{nil, "map[br-int:[patch-x]]", ""},
	} {
		r := reconcilerOf(&Agent{Part: deployment.Part{Root: t.TempDir(), Machine: s}},
			deployment.Plan{Spec: spec.OpenStack{Physical: step.physical}})
		if err := r.hasUplinks(t.Context()); (err == nil) != (n == 0) {
			t.Errorf("step %d holds before it is made: %v", n, err)
		}
		if err := r.ensureUplinks(t.Context()); err != nil {
			t.Fatalf("step %d: %v", n, err)
		}
		if got := fmt.Sprint(s.bridges); got != step.bridges || s.mapping != step.mapping || n > 0 && s.down["eth1"] {
			t.Errorf("step %d: %s, mapping %s, down %v", n, got, s.mapping, s.down)
		}
		done := s.acts
		if err := errors.Join(r.ensureUplinks(t.Context()), r.hasUplinks(t.Context())); err != nil || s.acts != done {
			t.Errorf("step %d at the second look: %d acts, %v", n, s.acts-done, err)
		}
	}
}

// TestNoUplink refuses what would cut the host off, and what leads nowhere.
func TestNoUplink(t *testing.T) {
	plant := map[string]spec.CloudNetwork{"hall": {Physical: "plant"}}
	for name, test := range map[string]struct {
		spec spec.OpenStack
		says string
	}{
		"the host's own": {
			spec.OpenStack{Physical: map[string]string{"plant": "52:54:00:00:00:0a"}},
			"it has address 10.0.0.2 of the host",
		},
		"no such card": {
			spec.OpenStack{Physical: map[string]string{"plant": "52:54:00:00:00:0f"}}, "no interface 52:54:00:00:00:0f",
		},
		"no such network": {spec.OpenStack{Networks: plant}, "cannot create network hall"},
	} {
		s := &switches{bridges: map[string][]string{"br-int": {}}}
		r := reconcilerOf(&Agent{Part: deployment.Part{Root: t.TempDir(), Machine: s}},
			deployment.Plan{Spec: test.spec})
		for _, err := range []error{r.ensureUplinks(t.Context()), r.hasUplinks(t.Context())} {
			if err == nil || !strings.Contains(err.Error(), test.says) || s.acts > 0 {
				t.Errorf("%s: got %v after %d acts", name, err, s.acts)
			}
		}
	}
}
