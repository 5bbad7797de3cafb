package console

import (
	"net/http"
	"slices"

	"roost/appliance/api"
)

func vmActions() []action {
	return slices.Concat(vmLifecycleActions(), vmDeviceActions(), vmSnapshotActions(), vmImageActions())
}

// vmAction returns an action on the page's VM. Without describe, it has no confirmation.
func vmAction(path, title, verb string, describe func(*page, vmView) *effect) action {
	a := action{path: "/vms/{vm}/" + path, title: title, verb: "roost vm " + verb, back: vmPage}
	if describe != nil {
		a.effect = func(p *page) (*effect, error) {
			vm, err := p.VM()
			if err != nil {
				return nil, err
			}
			return describe(p, vm), nil
		}
	}
	return a
}

// always describes an action whose effect does not depend on the VM.
func always(e effect) func(*page, vmView) *effect { return func(*page, vmView) *effect { return &e } }

// whenChangeable describes an action that needs a VM which is running or stopped, and idle.
func whenChangeable(describe func(*page, vmView) *effect) func(*page, vmView) *effect {
	return func(p *page, vm vmView) *effect {
		if blocker := vm.ChangeBlocker(); blocker != "" {
			return &effect{Blockers: []string{blocker}}
		}
		return describe(p, vm)
	}
}

// vmChange returns an action that changes the size, host, devices or snapshots of the page's VM.
func vmChange(path, title, verb string, describe func(*page, vmView) *effect) action {
	return vmAction(path, title, verb, whenChangeable(describe))
}

// deleting returns the action as a DELETE request below the VM.
func (a action) deleting(path string) action {
	a.method = http.MethodDelete
	a.call = "/v1/vms/{vm}" + path
	return a
}

func vmLifecycleActions() []action {
	create := action{
		path: "/vms/create", title: "Create a VM", verb: "roost vm create NAME --image IMAGE", back: vmsPage,
		call: "/v1/vms", effect: createVMEffect,
	}
	cancel := action{
		path: "/vm-operations/{operation}/cancel", title: "Cancel the creation", verb: "roost vm delete NAME",
		back: vmsPage, effect: func(*page) (*effect, error) {
			return &effect{Effects: []string{"the site removes the VM and its disks, unless it is complete"}}, nil
		},
	}
	reset := vmAction("reset", "Reset {vm}", "restart {vm} --force", resetVMEffect)
	reset.call = "/v1/vms/{vm}/restart"
	reset.body = func(*page) any { return api.VMRestartRequest{Force: true} }
	remove := vmAction("delete", "Delete {vm}", "delete {vm}", deleteVMEffect).deleting("")
	remove.typed = true
	remove.back = vmsPage
	return []action{
		create.withForm("vm-create", (*vmForm).creation), cancel, reset.orVMOperator(), remove,
		vmAction("start", "", "start {vm}", nil).orVMOperator(),
		vmAction("stop", "Stop {vm}", "stop {vm}", stopVMEffect).orVMOperator(),
		vmAction("power-off", "Power off {vm}", "stop {vm} --force", powerOffVMEffect).orVMOperator(),
		vmAction("restart", "Restart {vm}", "restart {vm}", restartVMEffect).orVMOperator(),
		vmAction("finish", "Finish the installation of {vm}", "disk remove {vm} cdrom", finishInstallationEffect).
			deleting("/disks/cdrom"),
		vmChange("resize", "Resize {vm}", "resize {vm} --cpus COUNT --memory SIZE", func(_ *page, vm vmView) *effect {
			return &effect{Effects: []string{"it has " + vm.Size() + " now", "a running VM restarts with the new size"}}
		}).withForm("vm-resize", func(f *vmForm) any {
			return api.VMResizeRequest{CPUs: int(f.number("cpus")), Memory: f.size("memory")}
		}),
		vmChange("migrate", "Migrate {vm}", "migrate {vm}", func(p *page, vm vmView) *effect {
			if blocker := p.MigrationBlocker(); blocker != "" {
				return &effect{Blockers: []string{blocker}}
			}
			return &effect{Effects: []string{"it leaves " + vm.Host + "; a running VM keeps running"}}
		}).withForm("vm-migrate", func(f *vmForm) any { return api.VMMigrateRequest{Host: f.text("host")} }),
	}
}

func createVMEffect(p *page) (*effect, error) {
	sources, err := p.VMSources()
	if err == nil && len(sources) == 0 {
		return &effect{Blockers: []string{"the site has no image yet; add one on the page VM images"}}, nil
	}
	return &effect{Effects: []string{"the site creates the VM and starts it"}}, err
}

// diskBootsBriefly is an effect of each change of power while an installer runs.
const diskBootsBriefly = "the installer is powered off at once, and the VM runs from its disk for up to a minute"

func stopVMEffect(_ *page, vm vmView) *effect {
	switch vm.State {
	case api.VMStopped:
		return &effect{Blockers: []string{"the VM is stopped already"}}
	case api.VMInstalling:
		return &effect{
			Effects: []string{diskBootsBriefly, "then it stops"}, Lost: []string{"the progress of the installer"},
			Undo: "Start it. It boots the installer again.",
		}
	}
	return &effect{Effects: []string{"the guest shuts down, or is powered off after its timeout"}, Undo: "Start it."}
}

func powerOffVMEffect(p *page, vm vmView) *effect {
	if vm.State == api.VMStopped || vm.State == api.VMInstalling {
		return stopVMEffect(p, vm)
	}
	return &effect{
		Effects: []string{"it stops at once, without a shutdown"},
		Lost:    []string{"data that the guest has not written"}, Undo: "Start it.",
	}
}

func restartVMEffect(_ *page, vm vmView) *effect {
	if vm.State != api.VMRunning {
		return &effect{Blockers: []string{"the VM is " + vm.State + ", and only a running one can restart"}}
	}
	return &effect{Effects: []string{"the guest shuts down and boots again"}}
}

func resetVMEffect(_ *page, vm vmView) *effect {
	if installer := vm.Installer(); installer != nil {
		return &effect{
			Effects: []string{diskBootsBriefly, "then it boots from " + installer.ISO + " again"},
			Lost:    []string{"the progress of the installer"},
		}
	}
	return &effect{
		Effects: []string{"it boots again without a shutdown"}, Lost: []string{"data that the guest has not written"},
	}
}

func finishInstallationEffect(_ *page, vm vmView) *effect {
	installer := vm.Installer()
	if installer == nil {
		return &effect{Blockers: []string{"the VM does not boot from an installer"}}
	}
	return &effect{
		Compare: []string{"the installer must have finished writing to the disk"},
		Effects: []string{"the site removes the CD-ROM, and boots the VM from its disk"},
		Stays:   []string{"the image " + installer.ISO}, Undo: "The CD-ROM cannot be inserted again.",
	}
}

func deleteVMEffect(_ *page, vm vmView) *effect {
	if vm.State == api.VMCreating {
		return &effect{Blockers: []string{"the VM is being created; select Cancel the creation on its page"}}
	}
	e := &effect{Lost: []string{"the VM " + vm.ID + " with its addresses"}}
	for _, disk := range vm.Disks {
		e.addRemoval(disk)
	}
	for _, snapshot := range vm.Snapshots {
		e.Lost = append(e.Lost, "the snapshot "+snapshot.Name)
	}
	return e
}

// addRemoval adds the consequence of removing a disk from its VM.
func (e *effect) addRemoval(disk api.VMDisk) {
	switch {
	case disk.ISO != "":
		e.Stays = append(e.Stays, "the image "+disk.ISO)
	case disk.Keep:
		e.Stays = append(e.Stays, "the volume "+disk.Volume+" of the disk "+disk.Name)
	default:
		e.Lost = append(e.Lost, "the data on the disk "+disk.Name+" of "+api.FormatVMSize(disk.Size))
	}
}

// onDisk describes an action on the page's disk.
func onDisk(describe func(*effect, api.VMDisk)) func(*page, vmView) *effect {
	return func(p *page, vm vmView) *effect {
		i := slices.IndexFunc(vm.Disks, func(d api.VMDisk) bool { return d.Name == p.request.PathValue("disk") })
		if i < 0 {
			return &effect{Blockers: []string{"the VM has no such disk"}}
		}
		e := &effect{}
		describe(e, vm.Disks[i])
		return e
	}
}

func vmDeviceActions() []action {
	grow := vmChange("disks/{disk}/grow", "Grow {disk} of {vm}", "resize {vm} --device {disk} --disk SIZE",
		onDisk(func(e *effect, disk api.VMDisk) {
			e.Effects = []string{"it has " + api.FormatVMSize(disk.Size) + " now"}
			e.Undo = "A disk cannot shrink."
			if disk.Volume == "" {
				e.Effects = append(e.Effects, "a running VM restarts, because the disk is local")
			}
		}))
	grow.call = "/v1/vms/{vm}/resize"
	remove := vmChange("disks/{disk}/remove", "Remove {disk} of {vm}", "disk remove {vm} {disk}",
		onDisk(func(e *effect, disk api.VMDisk) { e.addRemoval(disk) })).deleting("/disks/{disk}")
	remove.typed = true
	return []action{
		remove,
		grow.withForm("vm-disk", func(f *vmForm) any {
			return api.VMResizeRequest{Device: f.request.PathValue("disk"), Disk: f.size("disk")}
		}),
		vmChange("disks", "Add a disk to {vm}", "disk add {vm} --size SIZE", func(p *page, _ vmView) *effect {
			if !p.HasVolumes() {
				return &effect{Blockers: []string{"further disks need Ceph; grow the VM's disk instead"}}
			}
			return &effect{Effects: []string{"it gets an empty volume in Ceph"}}
		}).withForm("vm-disk", func(f *vmForm) any { return api.VMDiskRequest{Size: f.size("disk")} }),
		vmChange("nics", "Add a NIC to {vm}", "nic add {vm}", always(effect{
			Effects: []string{"it gets a network interface, which the guest must configure"},
		})).withForm("vm-nic", func(f *vmForm) any { return f.nic() }),
		vmChange("nics/{nic}/remove", "Remove {nic} of {vm}", "nic remove {vm} {nic}", always(effect{
			Lost: []string{"the addresses of the interface, and its floating IP"},
		})).deleting("/nics/{nic}"),
	}
}

func vmSnapshotActions() []action {
	revert := vmChange("snapshots/{snapshot}/revert", "Revert {vm} to {snapshot}", "snapshot {vm} {snapshot} --revert",
		func(_ *page, vm vmView) *effect {
			if vm.State != api.VMStopped {
				return &effect{Blockers: []string{"the VM is " + vm.State + "; stop it first"}}
			}
			return &effect{Lost: []string{"all changes to its disks since the snapshot"}}
		})
	revert.typed = true
	return []action{
		revert,
		vmChange("snapshots", "Take a snapshot of {vm}", "snapshot {vm} NAME", always(effect{
			Effects: []string{"the site keeps the state of all disks, but not that of the memory"},
		})).withForm("vm-snapshot", func(f *vmForm) any { return api.VMSnapshotRequest{Name: f.text("name")} }),
		vmAction("snapshots/{snapshot}/delete", "Delete {snapshot} of {vm}", "snapshot {vm} {snapshot} --delete",
			always(effect{Lost: []string{"the snapshot"}, Stays: []string{"the current disks"}, Undo: irreversible}),
		).deleting("/snapshots/{snapshot}"),
	}
}
