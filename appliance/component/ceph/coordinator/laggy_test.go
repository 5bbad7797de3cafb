package coordinator

import (
	"strings"
	"testing"

	"roost/appliance/component/ceph/client"
)

func TestLaggyGroups(t *testing.T) {
	const laggy = "active+clean+laggy"
	for name, test := range map[string]struct {
		state       string
		acting      []int
		flag, flags string // flags of OSD 0, and of the cluster
		otherUp     int
		want        string // the OSDs to mark down, and the placement groups to repeer
	}{
		"one copy":             {laggy, []int{0}, "", "", 1, "0"},
		"healthy":              {"active+clean", []int{0}, "", "", 1, ""},
		"waits for a replica":  {laggy, []int{0, 1}, "", "", 1, ""},
		"already down":         {laggy, []int{1}, "", "", 0, ""},
		"survivor":             {laggy, []int{0}, "nodown", "", 0, "0"},
		"survivor in recovery": {laggy, []int{0}, "nodown", "", 1, "1.0"},
		"would stay down":      {laggy, []int{0}, "noup", "", 1, ""},
		"all would stay down":  {laggy, []int{0}, "", "noup,sortbitwise", 1, ""},
	} {
		m := client.OSDMap{Flags: test.flags,
			OSDs: []client.OSD{{Up: 1, State: []string{test.flag}}, {ID: 1, Up: test.otherUp}}}
		ids, groups := stuck(m, []client.Group{{ID: "1.0", State: test.state, Acting: test.acting}})
		if strings.Join(append(ids, groups...), " ") != test.want {
			t.Errorf("%s: marks %q down and repeers %q, want %q", name, ids, groups, test.want)
		}
	}
}
