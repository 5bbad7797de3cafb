package ceph

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Checks returns the health checks: of the cluster on its coordinator, and of the local OSDs on every host.
func (a *Agent) Checks() []component.Check {
	return []component.Check{
		{Source: "ceph", Find: a.findHealth, ErrorKind: "ceph-silent"},
		a.from(api.CephMonitors, component.Check{Source: "ceph-monitor", Find: a.findMonitor}),
		a.from(api.CephOSDs, component.Check{Source: "ceph-disks", Find: a.findDisks}),
		a.from(api.CephGateways,
			component.Check{Source: "ceph-objects", Find: a.findObjects, ErrorKind: "ceph-objects-down"}),
		{Source: "ceph-certificates", Find: a.findCertificates, Every: 10 * time.Minute},
	}
}

// checkContext returns the reconciler for a health check, and whether this host runs a manager.
func (a *Agent) checkContext(c *spec.Config) (b *reconciler, manages bool, err error) {
	p, err := a.plan(c)
	if !p.manages {
		err = nil // the steps report it
	}
	return &reconciler{Agent: a, plan: p}, p.manages, err
}

// findHealth uses the status that the steps cache. Only the coordinator reports the state of the cluster. Every
// manager's host reports that the monitors do not respond, because the coordinator may have failed with them.
func (a *Agent) findHealth(ctx context.Context, config *spec.Config, f *component.Faults) error {
	b, manages, err := a.checkContext(config)
	if err != nil || !manages {
		return err
	}
	c, err := b.clusterStatus(ctx)
	if err != nil {
		return fmt.Errorf("the monitors are not responding: %w", err)
	}
	if b.coordinates {
		if b.plan.placement.Ceph.Stage != "" {
			c = c.withoutUpgradeWarnings()
		}
		if held, _ := b.unrecoverable(c); len(held) > 0 || b.spec.SingleCopyWrites && len(c.pinned()) > 0 { // our flags
			c = new(*c)
			c.Health.Checks = maps.Clone(c.Health.Checks)
			delete(c.Health.Checks, "OSD_FLAGS")
		}
		c.faults(f, b.spec.Files)
		b.redundancyFaults(c, f)
		b.recoveryFaults(c, f)
		b.survivorFaults(c, f)
		b.classFaults(c, f)
		b.encryptionFaults(f)
	}
	return nil
}

// replicaFault returns the kind and text of an alarm if a tier has too few replicas or hosts.
func (p plan) replicaFault(c *cluster) (kind, text string) {
	t, hosts := p.target(c), c.storageHosts()
	switch short := cmp.Or(t.short, c.qualify(t.withRepair(t.checkPlaces(hosts), hosts, c.stored()))); {
	case short != nil:
		return "ceph-too-few-hosts", fmt.Sprintf("Ceph can keep only %d of %d replicas: %v",
			min(t.copies, t.places(hosts)), p.spec.Copies, short)
	case t.waiting != nil:
		return "ceph-not-redundant", "the replicas cannot move to different hosts: " + t.waiting.Error()
	case t.limit() > 1 && len(c.tier("", c.Pools).storageHosts()) > 1 && t.copies-t.limit() < minSize(t.copies):
		return "ceph-not-redundant", c.qualify(fmt.Errorf(
			"%d replicas are on %d hosts, so I/O can stop with one of them; add a host with disks",
			t.copies, len(hosts))).Error()
	}
	return "", ""
}

// redundancyFaults adds the conditions that reduce the cluster's ability to survive the loss of a host.
func (b *reconciler) redundancyFaults(c *cluster, f *component.Faults) {
	texts := map[string][]string{}
	for _, tier := range b.tiers(c) {
		if kind, text := b.replicaFault(tier); kind != "" {
			texts[kind] = append(texts[kind], text)
		}
	}
	for _, kind := range sorted(texts) {
		f.Add(kind, "ceph", nil, strings.Join(texts[kind], "; "))
	}
	var down []string
	for _, host := range c.Crush.hosts() {
		osds := c.osdsOn(host.Name)
		if len(osds) > 0 && !slices.ContainsFunc(osds, func(o placedOSD) bool { return o.Up == 1 || o.weight == 0 }) {
			down = append(down, host.Name)
		}
	}
	if len(down) > 0 && len(c.Crush.hosts()) > 1 {
		f.Add("ceph-host-down", "ceph", component.Names{"HOST": down[0]},
			"all OSDs are down on "+strings.Join(down, ", "))
	}
	if len(b.plan.placement.Managers.Members()) > 1 {
		var missing []string
		if c.Manager.Standbys == 0 {
			missing = append(missing, "the manager has no standby")
		}
		if b.spec.Files && c.Files.ID > 0 && c.Files.Standbys == 0 {
			missing = append(missing, "the metadata server has no standby")
		}
		if len(missing) > 0 {
			f.Add("ceph-no-standby", "ceph", nil, strings.Join(missing, "; "))
		}
	}
}

// kindOf returns the alarm kind for a health check of Ceph 18 (Ceph's documentation, "Health checks" and "CephFS
// health messages"). It is empty for checks that indicate no fault or that another alarm covers.
func kindOf(code string) string {
	switch code {
	case "PG_AVAILABILITY":
		return "ceph-stopped"
	case "PG_DEGRADED":
		return "ceph-copies-missing"
	case "OSD_BACKFILLFULL", "OSD_FULL", "OSD_NEARFULL", "PG_BACKFILL_FULL", "PG_RECOVERY_FULL", "POOL_FULL",
		"POOL_NEAR_FULL":
		return "ceph-full"
	case "MDS_DAMAGE", "OBJECT_UNFOUND", "OSD_SCRUB_ERRORS", "OSD_TOO_MANY_REPAIRS", "PG_DAMAGED":
		return "ceph-damaged"
	case "MDS_SLOW_METADATA_IO", "MDS_SLOW_REQUEST", "SLOW_OPS":
		return "ceph-slow"
	case "FS_DEGRADED", "FS_WITH_FAILED_MDS", "MDS_ALL_DOWN", "MDS_READ_ONLY", "MDS_UP_LESS_THAN_MAX":
		return "ceph-files-down"
	case "MON_CLOCK_SKEW":
		return "ceph-clock-skew"

	case "OSD_CHASSIS_DOWN", "OSD_DOWN", "OSD_HOST_DOWN", "OSD_RACK_DOWN", "OSD_ROOT_DOWN":
		return "" // the disk's host raises ceph-disk-down; see also redundancyFaults
	case "MON_DISK_CRIT", "MON_DISK_LOW", "MON_DOWN":
		return "" // the monitor's host reports these, or is offline
	case "MDS_INSUFFICIENT_STANDBY", "POOL_NO_REDUNDANCY", "TOO_FEW_OSDS":
		return "" // the site was built that way, or redundancyFaults reports it
	case "MANY_OBJECTS_PER_PG", "POOL_PG_NUM_NOT_POWER_OF_TWO", "POOL_TOO_FEW_PGS", "POOL_TOO_MANY_PGS",
		"SMALLER_PGP_NUM", "TOO_FEW_PGS":
		return "" // Ceph chooses these numbers, and corrects them
	case "OBJECT_MISPLACED", "AUTH_INSECURE_GLOBAL_ID_RECLAIM_ALLOWED", "TELEMETRY_CHANGED":
		return "" // rebalancing, or settings
	}
	if slices.Contains(harmless, code) {
		return ""
	}
	return "ceph-other"
}

// isCritical reports whether a health check means that users cannot access data.
func (c healthCheck) isCritical(code, kind string) bool {
	return code == "OSD_FULL" || code == "OBJECT_UNFOUND" || kind == "ceph-other" && c.Severity == "HEALTH_ERR"
}

// faults adds one condition per alarm kind, which quotes all of its health checks. hasFiles is whether the site has
// CephFS.
func (c *cluster) faults(f *component.Faults, hasFiles bool) {
	texts, critical := map[string][]string{}, map[string]bool{}
	for _, code := range sorted(c.Health.Checks) {
		check, kind := c.Health.Checks[code], kindOf(code)
		if code == "OSDMAP_FLAGS" && strings.Contains(check.Summary.Message, "pause") {
			kind = "ceph-stopped" // an operator paused all reads or writes
		}
		if kind == "" || check.Muted || kind == "ceph-files-down" && !hasFiles {
			continue
		}
		texts[kind] = append(texts[kind], check.Summary.Message)
		critical[kind] = critical[kind] || check.isCritical(code, kind)
	}
	// Ceph itself waits a minute before it warns of this.
	if _, warned := c.Health.Checks["PG_AVAILABILITY"]; !warned && c.reachable() != nil {
		texts["ceph-stopped"] = append(texts["ceph-stopped"], c.reachable().Error())
	}
	for _, kind := range sorted(texts) {
		text := strings.Join(texts[kind], "; ")
		if kind == "ceph-full" && c.Placement.Total > 0 {
			text += fmt.Sprintf("; %.0f %% of all space is used", 100*c.Placement.Used/c.Placement.Total)
		}
		if condition := f.Add(kind, "ceph", nil, text); critical[kind] {
			condition.Severity = api.Critical
		}
	}
}

// findDisks detects OSDs of this host that are not running, or not up and in, and disks that need an operator.
func (a *Agent) findDisks(ctx context.Context, config *spec.Config, f *component.Faults) error {
	b, _, err := a.checkContext(config)
	if err != nil {
		return err
	}
	notes, err := a.records()
	if err != nil {
		return err
	}
	cached := a.cachedStatus()
	for _, uuid := range sorted(notes) {
		o := notes[uuid]
		entity := f.Host + "/disk/" + a.diskName(o.Path)
		isGone := func(d spec.CephDisk) bool { return d.Path == o.Path && d.Gone }
		if slices.ContainsFunc(b.spec.On(b.node), isGone) || !o.Created || o.Retired {
			continue // acknowledged as gone, still being created, or being purged
		}
		state, err := a.Machine.UnitState(ctx, o.unit().Name)
		if err != nil {
			return err
		}
		if state != "active" && o.Encrypted && !a.hasDiskKey() {
			f.Add("disk-locked", entity, nil, b.node+": the site has not issued the key of disk "+o.Path)
		}
		down := a.checkService(ctx, &o)
		if down == nil && cached != nil {
			down = cached.checkOSD(&o)
		}
		if down != nil {
			f.Add("ceph-disk-down", entity, nil, b.node+": "+down.Error())
		}
	}
	return b.diskFaults(cached, f)
}

// diskFaults adds the conditions of disks that have no OSD or cannot leave, and of OSDs that have no disk.
func (b *reconciler) diskFaults(c *cluster, f *component.Faults) error {
	if b.fsid() == "" {
		return nil // every OSD would count as that of another cluster
	}
	list, err := b.disks()
	if err != nil {
		return err
	}
	entity := func(path string) string { return f.Host + "/disk/" + b.diskName(path) }
	for _, d := range list {
		if d.action == refuse && d.record == nil && d.found != nil {
			f.Add("ceph-disk-refused", entity(d.Path), nil, b.node+": "+d.refused.Error())
		}
	}
	for _, o := range b.orphans(c, list) {
		f.Add("ceph-disk-down", f.Host+"/disk/"+osdName(o.ID), nil, fmt.Sprintf(
			"%s: no configured disk has OSD %d; list its disk, with gone: true if it is lost", b.node, o.ID))
	}
	var retiring []api.Operation
	b.update(func() { retiring = b.retiring })
	for _, op := range retiring {
		if op.Blocker != "" {
			f.Add("ceph-retire-blocked", entity(strings.TrimPrefix(op.Subject, b.node+":")), nil,
				b.node+": "+op.Blocker)
		}
	}
	return nil
}

// hasDiskKey reports whether the site has issued this host's disk encryption key since the daemon started.
func (a *Agent) hasDiskKey() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.diskKey != nil
}

// diskName returns the name of a disk in alarms. It is also called while the disk is present, so DiskName can cache
// it.
func (a *Agent) diskName(path string) string {
	if a.DiskName != nil {
		return a.DiskName(path)
	}
	return filepath.Base(path)
}

// findObjects returns an error if the S3 gateway does not respond.
func (a *Agent) findObjects(ctx context.Context, config *spec.Config, _ *component.Faults) error {
	b, control, err := a.checkContext(config)
	if err == nil && control && b.spec.Objects {
		_, err = b.probeGateway(ctx, false)
	}
	return err
}

// findCertificates detects an overdue renewal of the gateway's certificate.
func (a *Agent) findCertificates(_ context.Context, config *spec.Config, f *component.Faults) error {
	b, control, err := a.checkContext(config)
	if err == nil && control && b.spec.Objects {
		f.Certificates(name, map[string][]byte{certGateway: b.read(gatewayCert)})
	}
	return err
}
