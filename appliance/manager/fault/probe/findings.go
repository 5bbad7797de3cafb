package probe

import (
	"strings"

	"roost/appliance/api"
)

// Findings converts a host's conditions to the findings in its record: failed units, disks with errors and full file
// systems.
func Findings(conditions []api.Condition) (out []api.Finding) {
	for _, c := range conditions {
		_, name, _ := strings.Cut(strings.TrimPrefix(c.Entity, c.Root()+"/"), "/")
		_, problem, _ := strings.Cut(c.Text, ": ") // strip the host name
		switch c.Kind {
		case "service-failed":
			out = append(out, api.Finding{Kind: api.UnitFinding, Name: name, Problem: "it failed"})
		case "filesystem-full":
			if name == nameOf("/") {
				name = ""
			}
			out = append(out, api.Finding{Kind: api.DiskFinding, Name: "/" + name, Problem: problem})
		case "disk-errors": // the entity has the serial number
			out = append(out, api.Finding{Kind: api.DiskFinding, Name: "/dev/" + c.Device, Problem: problem})
		}
	}
	return out
}
