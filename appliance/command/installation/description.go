package installation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/setup"
	"roost/images/bytesize"
)

// DescribeMachine lists the facts by which an operator recognizes a machine, and selects its disk and its NIC.
func DescribeMachine(m *setup.Machine, key string) string {
	var b strings.Builder
	row := func(name string, values ...string) {
		values = slices.DeleteFunc(values, func(v string) bool { return strings.TrimSpace(v) == "" })
		fmt.Fprintf(&b, "%-12s %s\n", name, api.Sanitize(strings.Join(values, ", "), 500))
	}
	i := &m.Enrollment.Inventory
	row("Machine", i.System.Vendor+" "+i.System.Product, i.System.Serial, bytesize.Binary(i.Memory)+" of memory",
		"Secure Boot "+cmp.Or(i.Firmware.SecureBoot, "unknown"))
	row("Fingerprint", setup.Fingerprint(key))
	row("Medium", m.Release.Ref().String())
	for _, d := range i.Disks {
		contents := cmp.Or(strings.Join(m.Contents[d.Path], "; "), "no known data")
		row("Disk", cmp.Or(d.ID, d.Path), d.Model, bytesize.Binary(d.Size), contents)
	}
	for _, nic := range i.NICs {
		state := "no link"
		if at := slices.IndexFunc(m.Uplinks, func(u setup.Uplink) bool { return u.Name == nic.Name }); at >= 0 {
			state = cmp.Or(strings.Join(m.Uplinks[at].Addresses, ", "), "no address")
		}
		row("NIC", nic.Name, nic.MAC, state)
	}
	return b.String()
}

// DescribeAssignment states what an installation does, with the warnings that the operator should see first.
func DescribeAssignment(m *setup.Machine, a *api.Assignment) string {
	text := fmt.Sprintf("It becomes %s of site %s, at %s. Disk %s will be erased.\n", a.Name, a.Site,
		a.Controllers[0], cli.Printable(a.Disk))
	if f := m.Enrollment.Inventory.Firmware; a.Config.EncryptsDisks() && (f.TPM != "2" || f.SecureBoot != "enabled") {
		text += "Warning: The disk cannot be encrypted, because that needs a TPM 2.0 and Secure Boot.\n"
	}
	if a.Config.Ceph != nil {
		for _, d := range a.Config.Ceph.On(a.Name) {
			if m.Disk(d.Path) == nil {
				text += "Warning: The machine has no disk " + cli.Printable(d.Path) + " for Ceph.\n"
			} else if d.Wipe {
				text += "Ceph will erase disk " + cli.Printable(d.Path) + ".\n"
			}
		}
	}
	if len(m.Controllers) > 0 && !slices.Contains(m.Controllers, a.Controllers[0]) {
		text += "Warning: The medium has another address of the site. Create a new one for further hosts.\n"
	}
	if off := time.Since(m.Time).Abs(); off > 15*time.Minute {
		text += fmt.Sprintf("Warning: Its clock shows %s. Without a time server, it takes this computer's time.\n",
			m.Time.Local().Format("2006-01-02 15:04"))
	}
	return text
}
