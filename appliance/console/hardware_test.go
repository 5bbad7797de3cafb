package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// twoNodes returns a server with two NUMA nodes.
func twoNodes() *api.Inventory {
	i := hardware()
	i.CPU.Sockets = 2
	i.CPU.Threads = 64
	i.NUMA = []api.NUMANode{
		{ID: 0, CPUs: "0-15,32-47", Memory: 32 << 30, HugePages: map[int64]int{2 << 20: 2048}},
		{ID: 1, CPUs: "16-31,48-63", Memory: 32 << 30, HugePages: map[int64]int{2 << 20: 2048, 1 << 30: 12}},
	}
	i.PCI = []api.Device{
		{Address: "0000:00:14.0", Class: "0c0330", Vendor: "8086", Device: "a1af", Driver: "xhci_hcd"},
		{Address: "0000:31:00.0", Class: "020000", Vendor: "8086", Device: "159b", Driver: "ice"},
		{Address: "0000:4b:00.0", Class: "010802", Vendor: "144d", Device: "a80a", Driver: "nvme"},
		{Address: "0000:98:00.0", Class: "020000", Vendor: "8086", Device: "159b", Driver: "ice", NUMA: 1},
		{Address: "0000:b1:00.0", Class: "010802", Vendor: "144d", Device: "a80a", Driver: "nvme", NUMA: 1},
		{Address: "0000:ca:00.0", Class: "030200", Vendor: "10de", Device: "27b8", NUMA: 1, Driver: "vfio-pci"},
	}
	i.NICs[0].Bus = "0000:31:00.0"
	i.NICs[1].Bus = "0000:98:00.0"
	i.Disks[0].Names = []string{"/dev/disk/by-path/pci-0000:4b:00.0-nvme-1"}
	i.Disks[1].Names = []string{"/dev/disk/by-path/pci-0000:b1:00.0-nvme-1"}
	for _, l := range links().Items {
		i.Links = append(i.Links, *l.Actual)
	}
	return i
}

// equip gives a host hardware, a configuration, sensors and a journal.
func (h *harbour) equip(host *api.Host) {
	c := &spec.Config{Schema: 1, Revision: 7, Hostname: host.Name}
	c.NTP = []string{"10.0.0.5"}
	c.Ceph = &spec.Ceph{Disks: []spec.CephDisk{{Path: "/dev/nvme1n1"}}}
	c.CPU = spec.CPUAllocation{Platform: "0-1,32-33", Machines: "16-27,48-59"}
	c.HugePages = []spec.HugePages{{Size: "2Mi", Count: 4096}, {Size: "1Gi", Count: 12, Node: new(1)}}
	c.Devices = spec.Devices{{Name: "l4", PCI: "0000:ca:00.0", ID: "10de:27b8", For: spec.ForVMs}}
	path := "/v1/hosts/" + host.Name
	inventory := twoNodes()
	supply := "ok"
	host.Disk = "/dev/nvme0n1"
	switch {
	case host.Availability == api.Degraded:
		c.HugePages[1].Count = 16
		supply = "critical"
		inventory.Disks = append(inventory.Disks, api.Disk{Path: "/dev/sda", Size: 32e9, Model: "<b>Stick</b>"})
	case host.Phase == api.Discovered: // a small machine that reports little
		inventory = hardware()
		inventory.CPU.Threads = 32
	}
	h.answers["GET "+path+"/inventory"] = inventory
	if host.Phase == api.Discovered {
		return
	}
	h.answers["GET "+path+"/config"] = c
	h.answers["PUT "+path+"/config"] = c
	plan := &api.ConfigPlan{Revision: 7, Hosts: []api.HostConfigPlan{{
		Name: host.Name, Changes: []api.FieldChange{{Field: "processors.platform", Before: "0-1,32-33", After: "0-3"}},
	}}}
	h.answers["POST "+path+"/config/plan"] = plan
	h.answers["POST "+path+"/config/follow/plan"] = plan
	h.answers["POST "+path+"/journal"] = journal()
	h.answers["GET "+path+"/sensors"] = &api.Sensors{Time: before(time.Minute), Sensors: []api.Sensor{
		{Name: "CPU1 Temp", Value: new(45.5), Unit: "Cel", Health: "ok"},
		{Name: "Inlet Temp", Value: new(23.0), Unit: "Cel", Health: "ok"},
		{Name: "Fan1", Value: new(5880.0), Unit: "RPM", Health: "ok"}, {Name: "PSU 2", Health: supply},
	}}
}

func TestHardware(t *testing.T) {
	page := ask(broken(), "/hosts/worker-0/hardware").Body.String()
	_, first, _ := strings.Cut(page, "<h2>NUMA node 0")
	first, second, _ := strings.Cut(first, "<h2>NUMA node 1")
	second, rest, _ := strings.Cut(second, "<h2>No NUMA node")
	contains(t, first, `<li class="platform">33</li>`, "2-15,34-47", "2048 of 2Mi", "eno1", "bond0", "25 Gbit/s",
		"switch-a Ethernet7", "E810-XXV", "system", `href="/alarms/a2"`)
	contains(t, second, `<li class="vms">16</li>`, "12 of 1Gi", "no carrier", "ceph", "no alarms", "NVIDIA")
	contains(t, rest, "&lt;b&gt;Stick", "45.5 °C", "USB controller")
	contains(t, page, "1Gi on NUMA node 1: 16 configured, 12 reserved", "setting=hugePages")
	contains(t, rest, "1 of 1 bound", "vms: l4", "device=l4", "remove=l4", "Add a device")
}

// TestAssignedDevice: the picture includes a device of any class once a workload has it.
func TestAssignedDevice(t *testing.T) {
	h := healthy()
	inventory := h.answers["GET /v1/hosts/worker-0/inventory"].(*api.Inventory)
	inventory.Function("0000:ca:00.0").Class = "00ff00"
	picture, _, _ := strings.Cut(ask(h, "/hosts/worker-0/hardware").Body.String(), "<h2>Sensors")
	contains(t, picture, "<b>0000:ca:00.0</b>")
	contains(t, ask(h, hostEdit+"devices").Body.String(), "0000:00:14.0, Intel")
}

// TestHardwareUnknown: the page claims no health that nothing monitors, and offers no change that cannot be made.
func TestHardwareUnknown(t *testing.T) {
	h := broken()
	contains(t, ask(h, "/hosts/worker-1/hardware").Body.String(), "its last report", "health unknown")
	page := ask(h, "/hosts/new-9c1f03be/hardware").Body.String()
	contains(t, page, "Platform and workloads", "0-31", "health unknown")
	h.role = "reader"
	page += ask(h, "/hosts/worker-0/hardware").Body.String()
	if strings.Contains(page, "/edit") || strings.Contains(page, "/logs") {
		t.Error(page)
	}
	delete(h.answers, "GET /v1/hosts/worker-0/inventory")
	contains(t, ask(h, "/hosts/worker-0/hardware").Body.String(), "has not reported its hardware")
}

const hostEdit, hostPut = "/hosts/worker-0/configuration/edit?setting=", "PUT /v1/hosts/worker-0/config "

// TestConfigureHost: each form changes only its setting, and only after its plan was confirmed.
func TestConfigureHost(t *testing.T) {
	for setting, c := range map[string]struct {
		shown string
		form  url.Values
		want  []string
	}{
		"processors": {`value="0-1,32-33"`, url.Values{"platform": {"0-3, 8"}},
			[]string{`"processors":{"platform":"0-3,8"}`, `"ntp"`, `"hugePages"`}},
		"hugePages": {"2Mi=4096\n1Gi=12@1<", url.Values{"pages": {"1Gi=2@0\r\n"}},
			[]string{`"hugePages":[{"size":"1Gi","count":2,"node":0}]`, `"processors"`}},
		"network": {"netplan", url.Values{"text": {"network:\r\n  ethernets: {eno1: {dhcp4: true}}"}},
			[]string{`"ethernets":{"eno1":{"dhcp4":true}}`, `"ntp"`}},
		"devices": {"0000:98:00.0 (in use by the host), Intel",
			url.Values{"name": {"fast"}, "pci": {"0000:98:00.0"}, "for": {"pods"}, "functions": {" 4"}},
			[]string{`"vms"},{"name":"fast","pci":"0000:98:00.0","id":"8086:159b","functions":4,"for":"pods"}]`, `"ntp"`}},
		"devices&device=l4": {`value="vms" selected`,
			url.Values{"name": {"g"}, "pci": {"0000:ca:00.0"}, "for": {"pods"}, "driver": {"kernel"}, "shares": {"2"}},
			[]string{`"devices":[{"name":"g","pci":"0000:ca:00.0","id":"10de:27b8","driver":"kernel","for":"pods","shares":2}]`}},
		"devices&remove=l4": {"Remove device l4 from worker-0", url.Values{}, []string{`"devices":[]`}},

		"": {"hostname: worker-0", url.Values{"text": {"dns: [10.0.0.1]"}}, []string{`"dns":["10.0.0.1"]}`}},
	} {
		h := healthy()
		contains(t, ask(h, hostEdit+setting).Body.String(), c.shown, `name="revision" value="7"`)
		c.form.Set("revision", "7")
		plan := press(h, hostEdit+setting, c.form).Body.String()
		contains(t, plan, "<ins>0-3</ins>", "when the host restarts")
		c.form.Set("seal", "0")
		contains(t, press(h, hostEdit+setting, c.form).Body.String(), "Nothing was done")
		if strings.Contains(join(h.calls), hostPut) {
			t.Fatalf("%s was applied without confirmation", setting)
		}
		c.form.Set("seal", sealed.FindStringSubmatch(plan)[1])
		if w := press(h, hostEdit+setting, c.form); w.Code != http.StatusSeeOther {
			t.Errorf("%s: %d %s", setting, w.Code, w.Body)
		}
		contains(t, h.calls[len(h.calls)-1], append(c.want, hostPut, `"revision":7`)...)
	}
}

// TestConfigureHostRefused: the form keeps the input, and nothing is sent.
func TestConfigureHostRefused(t *testing.T) {
	h := healthy()
	submit := func(setting, revision, name, value string) string {
		return press(h, hostEdit+setting, url.Values{"revision": {revision}, name: {value}}).Body.String()
	}
	contains(t, submit("hugePages", "7", "pages", "many"), "want SIZE=COUNT", "many</textarea>")
	contains(t, submit("network", "7", "text", "ntp: [a]"), "Cannot read the networks", "ntp: [a]</textarea>")
	contains(t, submit("processors", "6", "platform", "0"), "changed since you began", `name="revision" value="7"`)
	contains(t, submit("", "6", "text", "dns: []"), "open this form again", `name="revision" value="6"`)
	contains(t, submit("devices", "7", "functions", "many"), "for virtual functions: want a number", `value="many"`)
	contains(t, submit("devices&remove=gone", "7", "", ""), "has no device")
	contains(t, submit("none", "7", "text", ""), "Cannot find this setting")
	h.begun = before(13 * time.Hour)
	contains(t, submit("hugePages", "7", "pages", "2Mi=1"), "needs a new link", "2Mi=1</textarea>")
	h.role = "reader"
	contains(t, submit("hugePages", "7", "pages", "2Mi=1"), "needs the role operator")
	if len(h.calls) > 0 {
		t.Errorf("the calls are %q", h.calls)
	}
}

// TestChangeCPUsWithoutScript goes from the picture to the plan and back.
func TestChangeCPUsWithoutScript(t *testing.T) {
	h := healthy()
	b := open(t, browser(t), serve(t, h).URL)
	b.DisableScripts()
	b.Visit("/hosts/worker-0/hardware")
	for _, step := range []struct{ click, then string }{
		{`//a[text()="Change CPU sets"]`, "CPUs of the platform"},
		{`//button[text()="Preview changes"]`, "Apply this change?"}, {`//button[text()="Apply"]`, "Hardware of"},
	} {
		b.Do(chromedp.Click(step.click))
		b.Shows(time.Minute, step.then)
		b.Within(time.Minute, `document.readyState === 'complete'`)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	contains(t, h.calls[len(h.calls)-1], hostPut, `"platform":"0-1,32-33"`)
}

// TestDeletedSectionsOfHost removes sections that the API keeps if they are omitted, and confirms the plan's removals.
func TestDeletedSectionsOfHost(t *testing.T) {
	for setting, c := range map[string]struct{ text, want string }{
		"network": {"", `"network":{},"firewall":{"mode":"audit"}`},
		"":        {"dns: [10.0.0.1]", `"network":{},"firewall":{}`},
	} {
		h := healthy()
		have := &spec.Config{Revision: 7, Hostname: "worker-0"}
		have.Network = &spec.Network{Ethernets: map[string]spec.Ethernet{"eno1": {}}}
		have.Firewall = &spec.Firewall{Mode: spec.FirewallAudit}
		h.answers["GET /v1/hosts/worker-0/config"] = have
		h.answers["POST /v1/hosts/worker-0/config/plan"] = &api.ConfigPlan{Removes: []string{"firewall"}}
		form := url.Values{"revision": {"7"}, "text": {c.text}}
		form.Set("seal", sealed.FindStringSubmatch(press(h, hostEdit+setting, form).Body.String())[1])
		press(h, hostEdit+setting, form)
		contains(t, h.calls[len(h.calls)-1]+h.query, hostPut, c.want, "confirmRemoval=firewall")
	}
}

func TestRetryOfRolledBackConfiguration(t *testing.T) {
	for _, retry := range []bool{true, false} {
		h := healthy()
		h.answers["POST /v1/hosts/worker-0/config/plan"] = &api.ConfigPlan{Hosts: []api.HostConfigPlan{{Retry: retry}}}
		page := press(h, hostEdit+"network", submitted(ask(h, hostEdit+"network").Body.String())).Body.String()
		if strings.Contains(page, ">Try again</button>") != retry {
			t.Fatalf("with retry %t, the page is %s", retry, page)
		}
		if retry {
			press(h, hostEdit+"network", submitted(page))
			contains(t, h.calls[len(h.calls)-1], hostPut)
		}
	}
}
