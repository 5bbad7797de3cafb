package ceph

import (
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

// Checks returns what finds faults of the cluster on its controller, and faults of its own disks on every host.
func (h *Host) Checks() []component.Check {
	return []component.Check{
		{Source: "ceph", Find: h.findHealth, Silent: "ceph-silent"},
		{Source: "ceph-disks", Find: h.findDisks},
		{Source: "ceph-objects", Find: h.findObjects, Silent: "ceph-objects-down"},
		{Source: "ceph-certificates", Find: h.findCertificates, Every: 10 * time.Minute},
	}
}

// controls returns what the host can ask, and whether it is the one with the monitor.
func (h *Host) controls(c *spec.Config) (b *bringUp, control bool, err error) {
	p, err := h.plan(c)
	if !h.Control {
		err = nil // its steps tell
	}
	return &bringUp{Host: h, plan: p}, p.control, err
}

// findHealth goes by the answers that the steps get anyway, because each costs two processes.
func (h *Host) findHealth(ctx context.Context, config *spec.Config, f *component.Faults) error {
	b, control, err := h.controls(config)
	if err != nil || !control {
		return err
	}
	c, err := b.see(ctx)
	if err != nil {
		return fmt.Errorf("the monitor does not answer: %w", err)
	}
	c.faults(f, b.spec.Files)
	return nil
}

// kindOf returns the alarm that a health check of Ceph 18 is (Ceph's documentation, "Health checks" and "CephFS health
// messages"). It is empty for what is no fault, and for what another alarm tells.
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

	case "OSD_CHASSIS_DOWN", "OSD_DOWN", "OSD_HOST_DOWN", "OSD_RACK_DOWN", "OSD_ROOT_DOWN":
		return "" // the host of each disk tells: ceph-disk-down
	case "MON_DISK_CRIT", "MON_DISK_LOW":
		return "" // so does filesystem-full
	case "MDS_INSUFFICIENT_STANDBY", "POOL_NO_REDUNDANCY", "TOO_FEW_OSDS":
		return "" // the site was built with one host, one disk or one copy
	case "MANY_OBJECTS_PER_PG", "POOL_PG_NUM_NOT_POWER_OF_TWO", "POOL_TOO_FEW_PGS", "POOL_TOO_MANY_PGS",
		"SMALLER_PGP_NUM", "TOO_FEW_PGS":
		return "" // Ceph chooses these numbers, and corrects them
	case "OBJECT_MISPLACED", "AUTH_INSECURE_GLOBAL_ID_RECLAIM_ALLOWED", "TELEMETRY_CHANGED":
		return "" // data moves to its place; settings
	}
	if slices.Contains(harmless, code) {
		return ""
	}
	return "ceph-other"
}

// isCritical reports whether users are without data because of what a check found.
func (c healthCheck) isCritical(code, kind string) bool {
	return code == "OSD_FULL" || code == "OBJECT_UNFOUND" || kind == "ceph-other" && c.Severity == "HEALTH_ERR"
}

// faults adds what the cluster says of its health: one alarm of each kind, which quotes all warnings that belong to
// it. hasFiles is whether the site has the file system.
func (c *cluster) faults(f *component.Faults, hasFiles bool) {
	texts, critical := map[string][]string{}, map[string]bool{}
	for _, code := range sorted(c.Health.Checks) {
		check, kind := c.Health.Checks[code], kindOf(code)
		if code == "OSDMAP_FLAGS" && strings.Contains(check.Summary.Message, "pause") {
			kind = "ceph-stopped" // somebody paused all reading or writing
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
		if told := f.Add(kind, "ceph", nil, text); critical[kind] {
			told.Severity = api.Critical
		}
	}
}

// findDisks finds OSDs of this host that do not run. The controller also asks the cluster whether it hears them.
func (h *Host) findDisks(ctx context.Context, config *spec.Config, f *component.Faults) error {
	b, _, err := h.controls(config)
	if err != nil {
		return err
	}
	notes, err := h.notes()
	if err != nil {
		return err
	}
	seen := h.seen()
	for _, uuid := range sorted(notes) {
		o := notes[uuid]
		entity := f.Host + "/disk/" + h.diskName(o.Path)
		isGone := func(d spec.CephDisk) bool { return d.Path == o.Path && d.Gone }
		if slices.ContainsFunc(b.spec.On(b.node), isGone) || !o.Made {
			continue // somebody knows, or it is being made
		}
		state, err := h.Machine.UnitState(ctx, o.runOSD().Name)
		if err != nil {
			return err
		}
		if state != "active" && o.Encrypted && !h.hasDiskKey() {
			f.Add("disk-locked", entity, nil, b.node+": the site has not given the key of disk "+o.Path)
		}
		why := ""
		if state != "active" {
			why = fmt.Sprintf("the service of disk %s (OSD %d) is %s", o.Path, o.ID, state)
		} else if seen != nil {
			if err := seen.serves(&o); err != nil {
				why = err.Error()
			}
		}
		if why != "" {
			f.Add("ceph-disk-down", entity, nil, b.node+": "+why)
		}
	}
	return nil
}

// hasDiskKey reports whether the site gave the key of this host's encrypted disks since the daemon started.
func (h *Host) hasDiskKey() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.diskKey != nil
}

// seen returns what the cluster said a moment ago, if anything.
func (h *Host) seen() *cluster {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Now().Sub(h.last.at) > 2*restHealthy {
		return nil
	}
	return h.last.cluster
}

// diskName returns what alarms call a disk. It is asked while the disk is there, too, and so can be remembered.
func (h *Host) diskName(path string) string {
	if h.DiskName != nil {
		return h.DiskName(path)
	}
	return filepath.Base(path)
}

// findObjects returns an error if the S3 gateway does not answer.
func (h *Host) findObjects(ctx context.Context, config *spec.Config, _ *component.Faults) error {
	b, control, err := h.controls(config)
	if err == nil && control && b.spec.Objects {
		_, err = b.ask(ctx, false)
	}
	return err
}

// findCertificates finds a certificate of the gateway that is not renewed.
func (h *Host) findCertificates(_ context.Context, config *spec.Config, f *component.Faults) error {
	b, control, err := h.controls(config)
	if err == nil && control && b.spec.Objects {
		f.Certificates(name, map[string][]byte{certGateway: b.read(gatewayCert)})
	}
	return err
}
