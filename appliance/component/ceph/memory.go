package ceph

import (
	"context"
	"fmt"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/spec"
)

const (
	gib = 1 << 30

	daemonMemory = gib / 2  // memory reserved for a monitor, manager or gateway
	smallHost    = 12 * gib // below this much memory, headroom for Ceph would leave nothing to workloads
	mediumHost   = 32 * gib // up to this much memory, the automatic target of an OSD is at most mediumTarget
	mediumTarget = 2 * gib  // Ceph advises against less
)

// budget is the memory of the daemons whose caches have a size, in bytes.
type budget struct {
	osdTarget, osdReserved int64 // memory of each OSD
	mdsCache, mdsReserved  int64
}

// budgetOf returns the budget of a host with total bytes.
func budgetOf(c spec.Ceph, p *api.Placement, node string, total int64) budget {
	b := budget{osdTarget: gib, mdsCache: gib, mdsReserved: daemonMemory}
	if total >= 64*gib {
		b.osdTarget = 2 * gib
	} else if total >= 24*gib {
		b.osdTarget = 3 * gib / 2
	}
	b.osdReserved = b.osdTarget
	if c.OSDMemory == "" && !p.AutoOSDMemory {
		return b // the workloads of an older site may not leave room for more yet
	}
	// Ceph warns when the cache of a metadata server has 150 % of its limit (mds_health_cache_threshold).
	if total < smallHost {
		b.mdsCache = b.mdsReserved / 3 * 2
	} else {
		b.mdsReserved = b.mdsCache / 2 * 3
	}
	switch size := c.OSDMemoryBytes(); {
	case size > 0:
		b.osdTarget = size
	case total < smallHost:
		return b
	default:
		const step = gib / 2 // rounding makes up for the memory that the kernel does not report
		osds := int64(max(len(c.On(node)), 1))
		share := (total - 8*gib) / 3 / osds
		if p.CapOSDMemory { // the cap rises gradually, so that a larger host does not offer less to workloads
			share = min(share, mediumTarget+max(total-mediumHost, 0)/3/osds)
		}
		b.osdTarget = min(max((share+step/2)/step*step, b.osdTarget), 4*gib)
	}
	b.osdReserved = b.osdTarget + b.osdTarget/5 // Ceph's documentation, "Hardware Recommendations"
	return b
}

func plannedBudget(p plan.Plan) budget {
	return budgetOf(p.Spec, p.Placement, p.Node, p.Memory)
}

// Memory returns the bytes of a host's memory that are reserved for Ceph, and so not offered to pods and VMs. control
// is whether the host is a controller.
func Memory(c *spec.Config, p *api.Placement, node string, control bool, total int64) int64 {
	if c.Ceph == nil {
		return 0
	}
	b := budgetOf(*c.Ceph, p, node, total)
	need := int64(len(c.Ceph.On(node))) * b.osdReserved
	if control || c.Ceph.Monitor {
		need += daemonMemory
	}
	if control {
		need += daemonMemory
	}
	if control && c.Ceph.Files {
		need += b.mdsReserved
	}
	if control && c.Ceph.Objects {
		need += daemonMemory
	}
	return need
}

// settings returns the end of ceph.conf, which continues the section of OSDs. The values override those of ceph config,
// because they must match the reservation. Running daemons get them from [repairer.resizeCaches].
func (b budget) settings() string {
	return fmt.Sprintf("osd_memory_target = %d\n[mds]\nmds_cache_memory_limit = %d\n", b.osdTarget, b.mdsCache)
}

// cacheSizes has the sizes that the running daemons have accepted, by daemon name.
type cacheSizes map[string]int64

// resizeCaches passes a changed budget to the running daemons. It tries again for those that do not respond.
func (rp *repairer) resizeCaches(ctx context.Context, accepted cacheSizes) error {
	set := func(daemon, option string, size int64) {
		if accepted[daemon] == size {
			return
		}
		if err := rp.sockets.SetOption(ctx, daemon, option, strconv.FormatInt(size, 10)); err == nil {
			accepted[daemon] = size
		}
	}
	records, err := rp.records.All()
	for _, o := range records {
		if o.Created {
			set(client.OSDName(o.ID), "osd_memory_target", plannedBudget(rp.Plan).osdTarget)
		}
	}
	if rp.Manages && rp.Spec.Files {
		set(cephx.Entity(cephx.MetadataUser(rp.Node)), "mds_cache_memory_limit", plannedBudget(rp.Plan).mdsCache)
	}
	return err
}
