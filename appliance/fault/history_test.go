package fault

import (
	"slices"
	"testing"

	"roost/appliance/store"
)

// TestPushIsOneEvent: the parts of a release are no events, unless the site refused them.
func TestPushIsOneEvent(t *testing.T) {
	r, ann := newRig(t), store.Actor{Name: "operator/ann"}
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
