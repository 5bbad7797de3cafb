package kubernetes

import (
	"context"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// checkCephRoom records whether the default of ceph.osdMemory would disturb this node's pods. It raises no alarm.
func (a *Agent) checkCephRoom(ctx context.Context, c *spec.Config, _ *component.Faults) (err error) {
	var r room
	if a.Placement().AwaitsOSDMemory(c) {
		r, err = a.measureRoom(ctx, c)
	}
	if err == nil && r.allocatable > 0 {
		r, err = a.besideCeph(c, r)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cephRoom.record(r)
	return err
}

// osdMemoryBlocker returns why the default of ceph.osdMemory must wait, or "".
func (a *Agent) osdMemoryBlocker(c *spec.Config) api.ProtectionBlocker {
	if c != nil && (!a.Wanted(c) || !a.Placement().AwaitsOSDMemory(c)) {
		return ""
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.cephRoom.blocker()
}

// besideCeph returns a measured room with the reserve that the default of ceph.osdMemory adds, or the zero value after
// an error. The reserve includes that of a pending kubernetes.protectHosts, which the site may turn on at any moment.
func (a *Agent) besideCeph(c *spec.Config, measured room) (room, error) {
	now, err := a.plan(c)
	if err != nil {
		return room{}, err
	}
	larger := *c
	larger.Ceph = new(*c.Ceph)
	larger.Ceph.OSDMemory = spec.AutoMemory
	next, err := a.plan(&larger)
	if err != nil {
		return room{}, err
	}
	out := room{drained: measured.drained, requested: measured.requested, used: measured.used}
	// A kubelet that has yet to restart for another reserve reports too much.
	out.allocatable = min(measured.allocatable, now.allocatable(c.HugePages))
	next.protected = next.protected || c.Kubernetes.ProtectHosts == nil
	if next.platform > now.platform { // otherwise Ceph needs no more on this host
		out.reserve = int64(max(next.reservedMemory()-now.reservedMemory(), now.lossTo(next))) << 20
	}
	return out, nil
}

// lossTo returns the MiB that pods lose to a larger need of the platform. The kubelet's reservation does not show that
// if an admin has set it, or if it has reached its cap.
func (p plan) lossTo(next plan) int {
	if p.withVMs { // the VMs lose the rest, which the site checks
		return next.reserved - p.reserved
	}
	return next.platform - p.platform
}

// allocatable returns the bytes that a kubelet with this plan gives to pods; see Kubernetes' "Node Allocatable".
func (p plan) allocatable(hugePages []spec.HugePages) int64 {
	total := int64(p.memory) << 20
	left := total - int64(p.reservedMemory())<<20
	for _, pages := range hugePages {
		size, _ := pages.Bytes() // it is validated
		left -= size * int64(pages.Count)
	}
	threshold := p.kubelet()["evictionHard"].(kube.Object)["memory.available"].(string)
	if number, isShare := strings.CutSuffix(threshold, "%"); isShare {
		percent, _ := strconv.ParseFloat(number, 64) // it is validated
		return left - int64(float64(total)*percent/100)
	}
	return left - memoryAmount{threshold}.bytes()
}
