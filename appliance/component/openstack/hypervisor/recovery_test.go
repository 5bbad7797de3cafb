package hypervisor

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/openstack/claimtest"
	"roost/appliance/component/openstack/deployment"
)

func TestHypervisorAwaitsData(t *testing.T) {
	site := claimtest.NewLedger("a")
	f, h := newFakeHypervisor(t, site)
	r := reconcilerOf(h, deployment.Plan{})
	noError(t, f.boot("web", "running", ""))
	noError(t, h.checkData(t.Context()))
	if r.restoring() || !h.runs("web") {
		t.Fatal("the host waits although Ceph has its data")
	}
	f.Placement.Emptied = 7
	site.AwaitsData = true
	if err := h.checkData(t.Context()); !strings.Contains(fmt.Sprint(err), "restore --all") || h.runs("web") {
		t.Errorf("without the data: %v, after %v", err, f.commands)
	}
	if claimtest.Commit(site, "a", api.Claim{BootID: "1", Serial: 1 << 62, Start: "web"}).Refusal == "" ||
		!r.restoring() {
		t.Error("a VM may start without its data")
	}
	f.site = claimtest.NewLedger("a")
	noError(t, h.checkData(t.Context()))
	noError(t, h.Keys.Write(recoveredFile, []byte("7")))
	if r.restoring() {
		t.Error("the host still waits")
	}
}
