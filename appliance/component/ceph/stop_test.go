package ceph

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestWhenAHostOfCephMayGo(t *testing.T) {
	const (
		all     = "Ceph, with all its volumes, files and objects"
		data    = "all data in Ceph"
		rebuild = "Ceph is restoring missing copies, and this host may have the only copy of some data"
		missing = "data in Ceph that has no complete copies on other hosts"
	)
	status := func(osds int, states ...string) *cluster {
		var groups []string
		for _, s := range states {
			groups = append(groups, fmt.Sprintf(`{"state_name":%q,"count":3}`, s))
		}
		c := &cluster{}
		text := fmt.Sprintf(`{"osdmap":{"num_osds":%d},"pgmap":{"pgs_by_state":[%s]}}`, osds, strings.Join(groups, ","))
		if err := json.Unmarshal([]byte(text), c); err != nil {
			t.Fatal(err)
		}
		return c
	}
	for name, test := range map[string]struct {
		facts restartState
		want  api.RestartImpact
	}{
		"one host, all well": {
			restartState{monitor: true, own: 3, cluster: status(3, "active+clean")},
			api.RestartImpact{Stops: []string{all}, Unreachable: []string{data}, Stays: []string{data}},
		},
		"one host, copies are made": {
			restartState{monitor: true, own: 3, cluster: status(3, "active+undersized+degraded+remapped+backfilling")},
			api.RestartImpact{Stops: []string{all}, Unreachable: []string{data}, Stays: []string{data}},
		},
		"one host, a disk becomes an OSD": {
			restartState{monitor: true, own: 3, creating: []string{"2"}},
			api.RestartImpact{
				Wait: []string{"Ceph OSD 2 is being created on a disk"}, Stops: []string{all},
				Unreachable: []string{data}, Stays: []string{data},
			},
		},
		"one of several, all well": {
			restartState{own: 3, cluster: status(9, "active+clean", "active+clean+scrubbing")},
			api.RestartImpact{Stays: []string{data}},
		},
		"one of several, copies are made": {
			restartState{own: 3, cluster: status(9, "active+clean", "active+recovery_wait+degraded")},
			api.RestartImpact{Wait: []string{rebuild}, Stays: []string{data}},
		},
		"one of several, data moves": {
			restartState{own: 3, cluster: status(9, "active+remapped+backfilling")},
			api.RestartImpact{Stays: []string{data}},
		},
		"one of several, a disk is missing": {
			restartState{own: 3, cluster: status(9, "active+undersized+degraded")},
			api.RestartImpact{Stops: []string{missing}, Unreachable: []string{missing}, Stays: []string{data}},
		},
		"the cluster does not answer": {restartState{own: 3}, api.RestartImpact{Stays: []string{data}}},
		"a monitor without disks": {
			restartState{monitor: true, cluster: status(9, "active+recovering+degraded")},
			api.RestartImpact{Stops: []string{all}, Unreachable: []string{data}},
		},
	} {
		if got := test.facts.effects(); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, test.want)
		}
	}
}
