package ceph

import (
	"cmp"
	"context"
	"fmt"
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
func (a *Agent) checkContext(c *spec.Config) (r *reconciler, manages bool, err error) {
	p, err := a.plan(c)
	if !p.manages {
		err = nil // the steps report it
	}
	return a.reconciler(p), p.manages, err
}

// findHealth uses the status that the steps cache. Only the coordinator reports the state of the cluster. Every
// manager's host reports that the monitors do not respond, because the coordinator may have failed with them.
func (a *Agent) findHealth(ctx context.Context, config *spec.Config, f *component.Faults) error {
	r, manages, err := a.checkContext(config)
	if err != nil || !manages {
		return err
	}
	c, err := r.cache.clusterStatus(ctx)
	if err != nil {
		return fmt.Errorf("the monitors are not responding: %w", err)
	}
	if r.coordinates {
		clusterFaults(r.plan, c, f)
		a.coordinator.encryptionFaults(f)
	}
	return nil
}

// replicaFault returns the kind and text of an alarm if a tier has too few replicas or hosts.
func replicaFault(p plan, c tier) (kind, text string) {
	t, hosts := targetOf(p, c), c.storageHosts()
	switch short := cmp.Or(t.short, c.qualify(t.withRepair(t.checkPlaces(hosts), hosts, c.stored()))); {
	case short != nil:
		return "ceph-too-few-hosts", fmt.Sprintf("Ceph can keep only %d of %d replicas: %v",
			min(t.copies, t.places(hosts)), p.spec.Copies, short)
	case t.waiting != nil:
		return "ceph-not-redundant", "the replicas cannot move to different hosts: " + t.waiting.Error()
	case t.limit() > 1 && len(allHosts(c.cluster)) > 1 && t.copies-t.limit() < minSize(t.copies):
		return "ceph-not-redundant", c.qualify(fmt.Errorf(
			"%d replicas are on %d hosts, so I/O can stop with one of them; add a host with disks",
			t.copies, len(hosts))).Error()
	}
	return "", ""
}

// redundancyFaults adds the conditions that reduce the cluster's ability to survive the loss of a host.
func redundancyFaults(p plan, c *cluster, f *component.Faults) {
	texts := map[string][]string{}
	for _, tier := range tiersOf(p, c) {
		if kind, text := replicaFault(p, tier); kind != "" {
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
	if len(p.placement.Managers.Members()) > 1 {
		var missing []string
		if c.Manager.Standbys == 0 {
			missing = append(missing, "the manager has no standby")
		}
		if p.spec.Files && c.Files.ID > 0 && c.Files.Standbys == 0 {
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
func isCritical(c healthCheck, code, kind string) bool {
	return code == "OSD_FULL" || code == "OBJECT_UNFOUND" || kind == "ceph-other" && c.Severity == "HEALTH_ERR"
}

// addHealthChecks adds one condition per alarm kind, which quotes all of its health checks. hasFiles is whether the
// site has CephFS.
func addHealthChecks(c *cluster, f *component.Faults, hasFiles bool) {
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
		critical[kind] = critical[kind] || isCritical(check, code, kind)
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
	r, _, err := a.checkContext(config)
	if err != nil {
		return err
	}
	checks := &diskChecks{
		plan: r.plan, osds: r.osds, inventory: r.inventory, records: a.records, cache: a.cache, issued: r.issued,
		DiskName: a.DiskName, Retirements: a.loop.retirements,
	}
	return checks.find(ctx, f)
}

// diskChecks detects the faults of this host's disks and OSDs.
type diskChecks struct {
	plan
	osds        *osdDaemons
	inventory   *inventory
	records     *recordStore
	cache       *statusCache
	issued      *issuedKeys
	DiskName    func(path string) string // name of a disk in alarms; nil: its base name
	Retirements func() []api.Operation   // see [remover.retireDisks]
}

// find detects OSDs that are not running, or not up and in, and disks that need an operator.
func (dc *diskChecks) find(ctx context.Context, f *component.Faults) error {
	notes, err := dc.records.all()
	if err != nil {
		return err
	}
	cached := dc.cache.cachedStatus()
	for _, uuid := range sorted(notes) {
		o := notes[uuid]
		entity := f.Host + "/disk/" + dc.diskName(o.Path)
		isGone := func(d spec.CephDisk) bool { return d.Path == o.Path && d.Gone }
		if slices.ContainsFunc(dc.spec.On(dc.node), isGone) || !o.Created || o.Retired {
			continue // acknowledged as gone, still being created, or being purged
		}
		state, err := dc.osds.Machine.UnitState(ctx, o.unit().Name)
		if err != nil {
			return err
		}
		if state != "active" && o.Encrypted && !dc.issued.hasDiskKey() {
			f.Add("disk-locked", entity, nil, dc.node+": the site has not issued the key of disk "+o.Path)
		}
		down := dc.osds.checkService(ctx, &o)
		if down == nil && cached != nil {
			down = checkOSD(cached, &o)
		}
		if down != nil {
			f.Add("ceph-disk-down", entity, nil, dc.node+": "+down.Error())
		}
	}
	return dc.diskFaults(cached, f)
}

// diskFaults adds the conditions of disks that have no OSD or cannot leave, and of OSDs that have no disk.
func (dc *diskChecks) diskFaults(c *cluster, f *component.Faults) error {
	if dc.issued.fsid() == "" {
		return nil // every OSD would count as that of another cluster
	}
	list, err := dc.inventory.disks()
	if err != nil {
		return err
	}
	entity := func(path string) string { return f.Host + "/disk/" + dc.diskName(path) }
	for _, d := range list {
		if d.action == refuse && d.record == nil && d.found != nil {
			f.Add("ceph-disk-refused", entity(d.Path), nil, dc.node+": "+d.refused.Error())
		}
	}
	for _, o := range orphans(dc.plan, c, list) {
		f.Add("ceph-disk-down", f.Host+"/disk/"+osdName(o.ID), nil, fmt.Sprintf(
			"%s: no configured disk has OSD %d; list its disk, with gone: true if it is lost", dc.node, o.ID))
	}
	for _, op := range dc.Retirements() {
		if op.Blocker != "" {
			f.Add("ceph-retire-blocked", entity(strings.TrimPrefix(op.Subject, dc.node+":")), nil,
				dc.node+": "+op.Blocker)
		}
	}
	return nil
}

// diskName returns the name of a disk in alarms. It is also called while the disk is present, so DiskName can cache
// it.
func (dc *diskChecks) diskName(path string) string {
	if dc.DiskName != nil {
		return dc.DiskName(path)
	}
	return filepath.Base(path)
}

// findObjects returns an error if the S3 gateway does not respond.
func (a *Agent) findObjects(ctx context.Context, config *spec.Config, _ *component.Faults) error {
	r, control, err := a.checkContext(config)
	if err == nil && control && r.spec.Objects {
		_, err = r.gateway.probeGateway(ctx, false)
	}
	return err
}

// findCertificates detects an overdue renewal of the gateway's certificate.
func (a *Agent) findCertificates(_ context.Context, config *spec.Config, f *component.Faults) error {
	r, control, err := a.checkContext(config)
	if err == nil && control && r.spec.Objects {
		f.Certificates(name, map[string][]byte{certGateway: r.issued.read(gatewayCert)})
	}
	return err
}
