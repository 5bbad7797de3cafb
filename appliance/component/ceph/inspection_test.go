package ceph_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/units"
)

// echo is a machine whose program ceph prints its command, unless that is the failing one.
type echo struct {
	units.Machine
	failing string
}

func (e echo) Run(_ context.Context, _ []byte, _ string, args ...string) ([]byte, error) {
	command := strings.Join(args[2:], " ")
	if command == e.failing {
		return nil, errors.New("timed out")
	}
	return []byte(command), nil
}

func TestInspection(t *testing.T) {
	const first, last = "status.txt=status health-detail.txt=health detail ", "osd-tree.txt=osd tree osd-df.txt=osd df "
	for failing, want := range map[string]string{
		"":       first + "df.txt=df " + last,
		"df":     first + "df.txt=! " + last,
		"status": "status.txt=! health-detail.txt=! df.txt=! osd-tree.txt=! osd-df.txt=! ",
	} {
		got := ""
		for _, f := range ceph.New(ceph.Config{Machine: echo{failing: failing}}).Inspect(t.Context(), nil) {
			if f.Error != "" {
				f.Text += "!"
			}
			got += f.Name + "=" + f.Text + " "
		}
		if got != want {
			t.Errorf("if %q fails: %s", failing, got)
		}
	}
}

func TestSample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		config := cephtest.AllServices()
		if err := w.Ensure(h, config); err != nil {
			t.Fatal(err)
		}
		w.Units["ceph-osd@0.service"] = "failed"
		w.OSDs[0].Up = 0
		w.Groups = "active+undersized"
		time.Sleep(time.Minute)
		if err := h.Checks()[0].Find(t.Context(), config, &component.Faults{Now: time.Now()}); err != nil {
			t.Fatal(err)
		}
		var s api.ClusterSample
		h.Sample(&s)
		n := len(w.OSDs)
		want := &api.CephSample{
			Health: "HEALTH_WARN", Checks: map[string]string{"OSD_DOWN": ""},
			OSDs: n, OSDsUp: n - 1, OSDsIn: n, PGs: 33, PGsActive: 33,
		}
		if fmt.Sprint(s.Ceph) != fmt.Sprint(want) {
			t.Errorf("got %+v, want %+v", s.Ceph, want)
		}
		time.Sleep(2 * time.Minute) // the monitors have not responded since
		var later api.ClusterSample
		h.Sample(&later)
		if later.Ceph != nil {
			t.Errorf("an old status is sampled: %+v", later.Ceph)
		}
	})
}
