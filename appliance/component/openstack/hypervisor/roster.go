package hypervisor

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/component/openstack/nova"
)

const (
	rosterFile = "vms.json"
	// startOrderKey is the key in a server's metadata that orders the starts after a boot: an integer, lowest first.
	startOrderKey = "roost:start-order"
)

// roster lists the VMs that should run on this host, by ID. It survives a power cut. A VM enters it when it runs, and
// leaves it when it is stopped other than by a crash or by its host.
type roster map[string]resident

// resident is a VM in the roster.
type resident struct {
	Name   string `json:"name"`
	Order  string `json:"order,omitempty"`  // value of startOrderKey
	Active bool   `json:"active,omitempty"` // nova last had it as active on this host
	// It has started after a boot while nova did not respond, and may have been deleted before that.
	Unverified bool `json:"unverified,omitempty"`
	Crashed    bool `json:"crashed,omitempty"`
	GivenUp    bool `json:"givenUp,omitempty"` // the VM has crashed, and is not restarted
}

// follow takes over nova's record of the VM on this host, unless an operation is changing that.
func (r roster) follow(s nova.Server) {
	if vm, found := r[s.ID]; found && s.Task == "" {
		vm.Name = s.Name
		vm.Order = s.Metadata[startOrderKey]
		vm.Active = s.State == "active"
		vm.Unverified = false
		r[s.ID] = vm
	}
}

// edit changes a VM if the roster has it.
func (r roster) edit(id string, change func(*resident)) {
	if vm, found := r[id]; found {
		change(&vm)
		r[id] = vm
	}
}

// resumable returns the VMs that start after a boot, in their order. Those without a valid one are last.
func (r roster) resumable() []string {
	order := func(id string) int {
		if n, err := strconv.Atoi(strings.TrimSpace(r[id].Order)); err == nil {
			return n
		}
		return math.MaxInt
	}
	ids := slices.SortedFunc(maps.Keys(r), func(a, b string) int {
		return cmp.Or(cmp.Compare(order(a), order(b)), cmp.Compare(r[a].Name, r[b].Name), cmp.Compare(a, b))
	})
	return slices.DeleteFunc(ids, func(id string) bool { return !r[id].Active || r[id].GivenUp })
}

// roster reads the roster. One that is missing or damaged is empty, which leaves the VMs to nova.
func (a *Agent) roster() roster {
	var r roster
	if text, err := a.Keys.Read(rosterFile); err != nil || json.Unmarshal(text, &r) != nil || r == nil {
		return roster{}
	}
	return r
}

// editRoster changes the roster durably.
func (a *Agent) editRoster(change func(roster)) error {
	a.vms.editing.Lock()
	defer a.vms.editing.Unlock()
	r := a.roster()
	before := maps.Clone(r)
	change(r)
	if maps.Equal(r, before) {
		return nil
	}
	text, _ := json.Marshal(r) // only strings and booleans
	return a.Keys.Write(rosterFile, text)
}

// enroll adds the running VMs to the roster.
func (a *Agent) enroll(running []guest) error {
	return a.editRoster(func(r roster) {
		for _, g := range running {
			vm := r[g.id]
			vm.Name = cmp.Or(vm.Name, g.name)
			vm.Crashed = false
			vm.GivenUp = false
			r[g.id] = vm
		}
	})
}
