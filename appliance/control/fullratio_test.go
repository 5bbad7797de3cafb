package control

import (
	"testing"
	"time"

	"roost/appliance/api"
)

func TestRaiseFullRatio(t *testing.T) {
	r, _ := newCephRig(t)
	if _, err := r.services.RaiseFullRatio(t.Context(), r.ann); err == nil {
		t.Error("the ratio is raised before the cluster exists")
	}
	r.reportData(api.DataStatus{})
	for range 2 { // the second request restarts the period
		before := r.placement()
		_, err := r.services.RaiseFullRatio(t.Context(), r.ann)
		r.check(err)
		r.now = r.now.Add(api.FullRatioPeriod - time.Minute)
		if p := r.placement(); !p.FullRatio.InForce(r.now) || p.Revision <= before.Revision {
			t.Fatalf("before the period ends, the placement is %+v", p)
		}
	}
	r.now = r.now.Add(time.Minute)
	if p := r.placement(); p.FullRatio != nil {
		t.Errorf("the expired request remains: %+v", p.FullRatio)
	}
}
