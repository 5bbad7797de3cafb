package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack/claimtest"
)

// domainXML returns what nova defines for a VM with a disk in Ceph, a shared volume and one port, shortened.
func domainXML(name string) string {
	return fmt.Sprintf(`<domain type='kvm'><name>%[1]s</name><uuid>%[1]s</uuid>
<metadata><nova:instance xmlns:nova="http://openstack.org/xmlns/libvirt/nova/1.1"><nova:ports>
  <nova:port uuid="0a1b2c3d-4e5f-%[1]s"/></nova:ports></nova:instance></metadata>
<devices>
  <disk type='network'><source protocol='rbd' name='cinder/%[1]s_disk'/><target dev='vda'/></disk>
  <disk type='network'><source protocol='rbd' name='cinder/volume-shared'/><shareable/></disk>
  <interface type='ethernet'><mac address='fa:16:3e:00:00:01'/><target dev='tap0a1b2c3d-4e'/><mtu size='1442'/></interface>
  <graphics type='vnc' listen='10.0.0.2'/>
</devices></domain>`, name)
}

func FuzzDefinition(f *testing.F) {
	f.Add(domainXML("web"))
	f.Fuzz(func(_ *testing.T, text string) {
		if d, err := parseDefinition(text); err == nil {
			d.images()
			d.needsNova()
		}
	})
}

// TestHookSocket passes libvirt's calls through the socket.
func TestHookSocket(t *testing.T) {
	site := claimtest.NewLedger("a", "b")
	claimtest.Commit(site, "b", api.Claim{BootID: "1", Serial: 1, Start: "web"})
	f, h := newFakeHypervisor(t, site)
	listener, err := h.listenForHook()
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer serving.Wait()
	defer cancel()
	serving.Go(func() { h.serveHook(ctx, listener) })
	for _, operation := range []string{"migrate", "prepare"} {
		if err := Hook(ctx, f.root, operation, strings.NewReader(domainXML("web"))); err != nil {
			t.Errorf("%s of an incoming migration: %v", operation, err)
		}
	}
	if err := Hook(ctx, f.root, "prepare", strings.NewReader("<domain>")); err == nil {
		t.Error("a VM without a definition starts")
	}
}

func TestHookWaits(t *testing.T) {
	elsewhere := func(f *fakeHypervisor, _ *Agent) {
		claimtest.Commit(f.site, "b", api.Claim{BootID: "1", Serial: 1, Start: "web"})
	}
	for name, test := range map[string]struct {
		prepare func(*fakeHypervisor, *Agent)
		refusal string
	}{
		"it runs elsewhere": {elsewhere, "it runs on b"},
		"after a migration that failed early": {func(f *fakeHypervisor, h *Agent) {
			elsewhere(f, h)
			h.noteArrival("web", true)
			f.Now = f.Now.Add(arrivalExpiry)
		}, "it runs on b"},
		"no quorum": {func(f *fakeHypervisor, _ *Agent) { f.site = nil }, "roost site status"},
		"the quorum returns": {func(_ *fakeHypervisor, h *Agent) {
			claim := h.Claim
			end := time.Now().Add(time.Minute)
			h.Claim = func(ctx context.Context, c api.Claim) (*api.ClaimResult, error) {
				if time.Now().Before(end) {
					return nil, errors.New("no quorum")
				}
				return claim(ctx, c)
			}
		}, ""},
		"single host": {func(f *fakeHypervisor, _ *Agent) {
			f.site = nil
			f.Placement.Cloud = nil
		}, ""},
		"it has no record":    {func(f *fakeHypervisor, _ *Agent) { f.watcher = "10.0.0.3:0/7" }, "its disk open"},
		"it has just crashed": {func(f *fakeHypervisor, _ *Agent) { f.watcher = "10.0.0.2:0/7" }, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, h := newFakeHypervisor(t, claimtest.NewLedger("a", "b"))
			test.prepare(f, h)
			_, err := h.hook(t.Context(), "prepare", domainXML("web"))
			held, _ := h.held()
			if (err == nil) != (test.refusal == "") || !strings.Contains(fmt.Sprint(err), test.refusal) ||
				(err == nil) != (len(held) == 1) {
				t.Errorf("%s: %v; it holds %v", name, err, held)
			}
		})
	}
}
