package fault

import (
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestPushIsOneEvent: the parts of a release are no events, unless the site refused them.
func TestPushIsOneEvent(t *testing.T) {
	r := newRig(t)
	ann := store.Actor{Name: "operator/ann"}
	r.update(func(tx *store.Tx) {
		for _, tag := range []string{"sha256:1e69", "sha256-1e69.sig", "2.0.0"} {
			tx.Audit(ann, "put manifest", "registry/edge/manifests/"+tag, "")
		}
		tx.AuditResult(ann, "put manifest", "registry/edge/manifests/sha256:7280", "Bad Request", "")
	})
	var got []string
	r.update(func(tx *store.Tx) {
		lines, _ := History{}.Page(tx, "", 10)
		for _, e := range lines {
			got = append(got, e.Change+": "+e.Text+e.Result)
		}
	})
	if want := []string{"put manifest: Bad Request", "push release: edge 2.0.0"}; !slices.Equal(got, want) {
		t.Errorf("the events are %q, want %q", got, want)
	}
}

func TestEventsNameHosts(t *testing.T) {
	const former, current = "3f2a6c1e-0b7d-4a55-9a0e-5f0c6f1f2b3d", "9c1f03be-0b7d-4a55-9a0e-5f0c6f1f2b3d"
	r := newRig(t)
	for _, id := range []string{former, current} {
		r.put(&api.Host{ID: id, Name: "worker-0", Phase: api.InService})
	}
	r.update(func(tx *store.Tx) {
		store.Forget(tx, former)
		tx.Audit(store.Actor{Name: "host/" + current}, "forget host", "host/"+former, "replaced by host/"+current)
	})
	e := r.history(History{})[0]
	if e.Name != "worker-0 (forgotten)" || e.ByName != "worker-0" || e.Text != "replaced by worker-0" {
		t.Errorf("the event is %+v", e)
	}
}
