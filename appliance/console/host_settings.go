package console

import (
	"fmt"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/images/userfile"
)

// hostSetting is a part of a host's configuration that has a form.
type hostSetting struct {
	ID, Noun string // ID is the JSON name; it is empty for the entire configuration
	title    string // precedes the host's name; derived from Noun if empty
	inputs   func(c *spec.Config) ([]input, error)
	set      func(c *spec.Config, values []string) error // values are in the order of the inputs
}

// HostSettings returns the parts of a host's configuration that the Hardware page offers to change.
func (p *page) HostSettings() []hostSetting {
	return []hostSetting{
		{ID: "processors", Noun: "CPU sets", inputs: cpuInputs, set: setCPUs}, // frozen: JSON name
		{ID: "hugePages", Noun: "huge pages", inputs: hugePageInputs, set: setHugePages},
		{ID: "network", Noun: "networks", inputs: networkInputs, set: setNetwork},
	}
}

// hostSetting returns the part that the URL names.
func (p *page) hostSetting() (hostSetting, error) {
	if p.Query("setting") == "devices" {
		return p.deviceSetting(), nil
	}
	entire := hostSetting{Noun: "configuration", inputs: configInputs, set: setConfig}
	for _, s := range append(p.HostSettings(), hostFirewallSetting(), entire) {
		if s.ID == p.Query("setting") {
			return s, nil
		}
	}
	return hostSetting{}, errNoSetting
}

func cpuInputs(c *spec.Config) ([]input, error) {
	isolate := ""
	if c.CPU.Isolate {
		isolate = "yes"
	}
	return []input{
		{
			Name: "platform", Label: "CPUs of the platform", Example: "0-1", Value: string(c.CPU.Platform),
			Hint: "For system services and interrupts. Include CPU 0. If empty, nothing is pinned.",
		},
		{
			Name: "vms", Label: "CPUs of VMs", Example: "4-7,12", Value: string(c.CPU.Machines),
			Hint: "Pods get the rest. If empty, VMs and pods share the CPUs that the platform leaves.",
		},
		{
			Name: "isolate", Label: "Low latency", Value: isolate,
			Checks: []option{{"yes", "Isolate all CPUs but the platform's"}},
			Hint:   "They lose the timer tick and managed interrupts. Exclusive CPUs of pods are entire cores.",
		},
	}, nil
}

func setCPUs(c *spec.Config, values []string) error {
	list := func(text string) spec.CPUs { return spec.CPUs(strings.Join(strings.Fields(text), "")) }
	c.CPU = spec.CPUAllocation{Platform: list(values[0]), Machines: list(values[1]), Isolate: values[2] != ""}
	return nil
}

func hugePageInputs(c *spec.Config) ([]input, error) {
	var lines []string
	for _, h := range c.HugePages {
		line := fmt.Sprintf("%s=%d", h.Size, h.Count)
		if h.Node != nil {
			line += fmt.Sprintf("@%d", *h.Node)
		}
		lines = append(lines, line)
	}
	return []input{{
		Name: "pages", Label: "Huge pages", Example: "2Mi=512\n1Gi=8@0", Value: strings.Join(lines, "\n"), Rows: 5,
		Hint: "One on each line: SIZE=COUNT for all NUMA nodes together, or SIZE=COUNT@NODE. The size is 2Mi or 1Gi.",
	}}, nil
}

func setHugePages(c *spec.Config, values []string) error {
	c.HugePages = nil
	for _, text := range strings.Fields(values[0]) {
		pages, err := spec.ParseHugePages(text)
		if err != nil {
			return err
		}
		c.HugePages = append(c.HugePages, *pages)
	}
	return nil
}

// hostNetwork is the fields of [spec.Config] that define a host's links and addresses.
type hostNetwork struct {
	Network         *spec.Network     `json:"network,omitempty"`
	SubnetAddresses map[string]string `json:"subnetAddresses,omitempty"`
	Interfaces      []spec.Interface  `json:"interfaces,omitempty"`
}

func networkInputs(c *spec.Config) ([]input, error) {
	text, err := toYAML(hostNetwork{c.Network, c.SubnetAddresses, c.Interfaces})
	return []input{{
		Name: "text", Label: "Links and addresses, as YAML", Value: strings.TrimPrefix(text, "{}\n"), Rows: 18,
		Example: "network:\n  ethernets: {eno1: {}, eno2: {}}\n  bonds:\n    bond0:\n      interfaces: [eno1, eno2]\n" +
			"      parameters: {mode: active-backup}\n      dhcp4: true",
		Hint: "The section network has netplan's format. Without it, interfaces applies, " +
			"and without both every NIC uses DHCP.",
	}}, err
}

func setNetwork(c *spec.Config, values []string) error {
	var n hostNetwork
	if strings.TrimSpace(values[0]) != "" {
		if err := document.Read([]byte(values[0]), &n); err != nil {
			return fmt.Errorf("cannot read the networks: %w", err)
		}
	}
	c.Network = n.Network
	c.SubnetAddresses = n.SubnetAddresses
	c.Interfaces = n.Interfaces
	return nil
}

func configInputs(c *spec.Config) ([]input, error) {
	shown := *c
	shown.Revision = 0 // it is a separate form field
	text, err := toYAML(&shown)
	return []input{{
		Name: "text", Label: "All settings, as YAML", Value: text, Rows: 24,
		Hint: "Passwords are not shown. They are kept unless you enter new ones.",
	}}, err
}

func setConfig(c *spec.Config, values []string) error {
	*c = spec.Config{}
	if err := document.Read([]byte(values[0]), c); err != nil {
		return fmt.Errorf("cannot read configuration: %w", err)
	}
	return nil
}

func toYAML(value any) (string, error) {
	var b strings.Builder
	err := userfile.WriteYAML(&b, value)
	return b.String(), err
}

// followActions returns the buttons that reset a host's overrides of one setting, or of all.
func followActions() []action {
	const followCall = "/v1/hosts/{host}/config/follow"
	request := func(p *page) any { return api.FollowRequest{Fields: []string{p.request.PathValue("field")}} }
	return []action{{
		path: "/hosts/{host}/follow/{field}", title: "Use the site's settings on {host}",
		verb: "roost host config {host} --follow {field}", back: "/hosts/{host}/configuration",
		call: followCall, body: request,
		effect: func(p *page) (*effect, error) {
			var plan api.ConfigPlan
			if err := p.post(p.pathFor("/v1/hosts/%s/config/follow/plan", "host"), request(p), &plan); err != nil {
				return nil, err
			}
			p.route.call = followCall + plan.Query()
			e := planEffect(&plan)
			if len(e.Effects) == 0 {
				e.Effects = []string{"nothing changes now; the host follows later changes of the site's settings"}
			}
			return e, nil
		},
	}}
}
