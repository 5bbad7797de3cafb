package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	vmsPage = "/workloads/vms"
	vmPage  = vmsPage + "/{vm}"

	vmEvents = 15
	// failureTime is the time for which pages show a failed operation, unless another one on its VM follows.
	failureTime = time.Hour
)

func vmRoutes() []route {
	return []route{
		{
			path: vmsPage, title: "Virtual machines", tab: "Virtual machines", template: "vms",
			verb: "roost vm list", call: "/v1/vms", keywords: "vms instances guests", vmOperators: true,
		},
		{path: vmPage, template: "vm", verb: "roost vm show {vm}", call: "/v1/vms/{vm}", vmOperators: true},
		{
			path: vmPage + "/log", template: "vmlog", verb: "roost vm console {vm} --log", call: "/v1/vms/{vm}/log",
			vmOperators: true,
		},
		vmScreenRoute(),
		vmImagesRoute(),
	}
}

// vmView is a VM with the derived values that pages show.
type vmView struct {
	*api.VM
	Ref string // reference to the VM in URLs: its name, or its UUID
}

// Path returns the path of its page.
func (v vmView) Path() string { return vmsPage + "/" + escape(v.Ref) }

// Actions returns the prefix of the paths of its actions.
func (v vmView) Actions() string { return "/vms/" + escape(v.Ref) }

// Badge returns the badge for its state.
func (v vmView) Badge() badge {
	switch v.State {
	case api.VMRunning:
		return good(v.State)
	case api.VMCreating, api.VMInstalling:
		return busy(v.State)
	case api.VMFailed, "crashed":
		return severe(api.Major, v.State)
	}
	return quiet(v.State)
}

// Installer returns the CD-ROM from which a VM with a local disk boots until its installation is finished, or nil.
func (v vmView) Installer() *api.VMDisk {
	if i := slices.IndexFunc(v.Disks, func(d api.VMDisk) bool { return d.ISO != "" && d.Volume == "" }); i >= 0 {
		return &v.Disks[i]
	}
	return nil
}

// MeasuredNICs returns the NICs that have counters.
func (v vmView) MeasuredNICs() []api.VMNIC {
	return slices.DeleteFunc(slices.Clone(v.NICs), func(nic api.VMNIC) bool { return nic.Traffic == nil })
}

// ChangeBlocker returns why its size, host, devices and snapshots cannot change now, or "".
func (v vmView) ChangeBlocker() string {
	switch {
	case v.Activity() != "":
		return "the VM is busy: " + v.Activity()
	case v.Installer() != nil:
		return "its installation is not finished; select Finish the installation on the VM's page"
	case v.State != api.VMRunning && v.State != api.VMStopped:
		return "the VM is " + v.State + "; it must be running or stopped"
	}
	return ""
}

// Activity returns the change that is in progress, or "".
func (v vmView) Activity() string {
	if op := v.Operation; op != nil {
		return cmp.Or(op.Step, op.Action)
	}
	return strings.ReplaceAll(v.Task, "_", " ")
}

// Size returns its CPUs and memory, or "" early in its creation.
func (v vmView) Size() string {
	if v.CPUs == 0 {
		return ""
	}
	return plural(v.CPUs, "CPU") + ", " + api.FormatVMSize(v.Memory)
}

// VMs returns the VMs of the default project.
func (p *page) VMs() (out []vmView, err error) {
	all, err := get[api.VMs](p, "/v1/vms")
	if err != nil {
		return nil, err
	}
	uses := map[string]int{}
	for _, vm := range all.Items {
		uses[vm.Name]++
	}
	for _, vm := range all.Items {
		ref := vm.Name
		if uses[ref] > 1 || api.ValidateVMName(ref) != nil { // another client of OpenStack has chosen it
			ref = cmp.Or(vm.ID, ref)
		}
		out = append(out, vmView{&vm, ref})
	}
	return out, nil
}

// pageOfVM returns the path of a workload's page, or "" unless it is a VM of the default project.
func pageOfVM(w api.Workload) string {
	switch {
	case w.Kind != api.WorkloadVM || w.Project != "admin":
		return ""
	case api.ValidateVMName(w.Name) != nil:
		return vmView{Ref: strings.TrimPrefix(w.Entity, api.VMEntity)}.Path()
	}
	return vmView{Ref: w.Name}.Path()
}

// VM returns the page's VM.
func (p *page) VM() (vmView, error) {
	vm, err := get[api.VM](p, p.pathFor("/v1/vms/%s", "vm"))
	return vmView{vm, p.request.PathValue("vm")}, err
}

// loadVM loads the VM of a page, and sets the title.
func (p *page) loadVM() error {
	vm, err := p.VM()
	p.route.title = vm.Name
	if err == nil && p.route.template == "vmlog" {
		p.route.title = "Serial log of " + vm.Name
		_, err = p.VMLog()
	}
	return err
}

// DescribeLease returns a lease of a NIC in a few words.
func (p *page) DescribeLease(l api.VMLease) string { return l.Describe(p.now) }

// HasVolumes reports whether the site has Ceph, without which a VM has only its local disk.
func (p *page) HasVolumes() bool {
	c, err := p.Config()
	if err != nil || c.Ceph != nil { // after an error, the request decides
		return true
	}
	hosts, err := p.Hosts() // Ceph may be in their overrides
	return err != nil || slices.ContainsFunc(hosts, func(h hostView) bool { return h.Component("ceph") != nil })
}

// MigrationBlocker returns why no VM on the host of the page's VM can migrate, or "".
func (p *page) MigrationBlocker() string {
	if !p.HasVolumes() {
		return "a migration needs Ceph, and the site has none"
	}
	if targets, err := p.VMTargets(); err == nil && len(targets) == 0 {
		return "the site has no other hypervisor"
	}
	return ""
}

// VMLog returns the serial log of the page's VM. It makes no call that the API would deny, because each reload of the
// page would add that to the audit log.
func (p *page) VMLog() (string, error) {
	if !p.MayUseVM() {
		return "", api.Denied.Errorf("cannot show the serial log: this needs the role operator; yours is %s",
			p.session.Role)
	}
	path := p.pathFor("/v1/vms/%s/log", "vm")
	if err := p.console.config.API.Permits(p.session, http.MethodGet, path, nil); err != nil {
		return "", err
	}
	log, err := get[api.VMLog](p, path)
	return log.Plain(), err
}

// VMGraphs returns the graphs of the page's VM, or nil early in its creation.
func (p *page) VMGraphs() (*graphs, error) {
	vm, err := p.VM()
	if err != nil || vm.ID == "" {
		return nil, err
	}
	g, err := p.graphs("/v1/vms/"+vm.ID+"/graphs", "hour", "graphs")
	if err != nil {
		return nil, err
	}
	g.add("CPU", api.GaugeCPU)
	g.add("Memory", api.GaugeMemory)
	g.add("Disks", api.GaugeDiskRead, api.GaugeDiskWrite)
	g.add("Network", api.GaugeReceive, api.GaugeTransmit)
	g.Paired = true
	return g, nil
}

// VMEvents returns the newest events of the page's VM. The audit log has it by name, and alarms have it by UUID.
func (p *page) VMEvents() (out []line, err error) {
	vm, err := p.VM()
	if err != nil {
		return nil, err
	}
	for _, entity := range []string{"vm/" + vm.Name, api.VMEntity + cmp.Or(vm.ID, "none")} {
		query := url.Values{"limit": {strconv.Itoa(vmEvents)}, "entity": {entity}}
		entries, err := get[api.List[*api.Entry]](p, "/v1/events?"+query.Encode())
		if err != nil {
			return nil, err
		}
		for _, e := range entries.Items {
			e.Text = strings.TrimSpace(strings.TrimPrefix(e.Text, vm.ID)) // the audit log repeats it
			shown := eventLine(e)
			shown.When = shortTime(e.Time, p.now)
			shown.Subject = ""
			out = append(out, shown)
		}
	}
	slices.SortStableFunc(out, func(a, b line) int { return b.Time.Compare(a.Time) })
	return out[:min(len(out), vmEvents)], nil
}

// VMFailures returns the operations that have failed recently on the page's VM, or on all, the newest first.
func (p *page) VMFailures() (out []api.VMOperation, err error) {
	all, err := get[api.VMOperations](p, "/v1/vm-operations?vm="+url.QueryEscape(p.request.PathValue("vm")))
	if err != nil {
		return nil, err
	}
	followed := map[string]bool{}
	for _, op := range slices.Backward(all.Items) {
		if op.State == api.Failed && op.ErrorCode != api.CodeCanceled && !followed[op.Name] &&
			p.now.Sub(op.Ended) < failureTime {
			out = append(out, op)
		}
		followed[op.Name] = true
	}
	return out, nil
}
