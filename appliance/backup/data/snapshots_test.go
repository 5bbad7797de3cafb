package data

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack/vm"
)

type clusterWithSnapshots struct{ cluster }

func (clusterWithSnapshots) Snapshots(context.Context) ([]kubernetes.Snapshot, error) {
	return []kubernetes.Snapshot{
		{Name: "shop/monday", Storage: kubernetes.InRBD, Handle: "kubernetes/pv", CephName: "a"},
		{Name: "shop/today", Storage: kubernetes.InRBD, Handle: "kubernetes/pv", CephName: "b"},
	}, nil
}

type cloudWithSnapshots struct{ *site }

func (cloudWithSnapshots) DiskSnapshots(context.Context) ([]vm.DiskSnapshot, error) {
	return []vm.DiskSnapshot{
		{ID: "7", Name: "snapshot for web@old", Volume: "1"}, {ID: "8", Name: "snapshot for web@old", Volume: "2"},
		{ID: "9", Volume: "5"},
	}, nil
}

func TestLostSnapshotsAreReported(t *testing.T) {
	s := withBackups(t)
	s.stop()
	s.config.Cluster = clusterWithSnapshots{}
	s.config.Cloud = cloudWithSnapshots{s}
	s.lost = []string{"kubernetes/a+snapshot"}
	s.activate()
	_, job := s.restore(api.DataRestoreRequest{All: true})
	var got []string
	for _, m := range job.Missing {
		if _, command, _ := strings.Cut(m.Reason, "run "); strings.HasPrefix(m.Item, "snapshot") {
			got = append(got, fmt.Sprint(m.Item, ": ", command))
		}
	}
	if want := []string{
		"snapshot/shop/monday: kubectl delete volumesnapshot --namespace shop monday",
		"snapshot/web@old: roost vm snapshot web old --delete", "snapshot/9: openstack volume snapshot delete 9",
	}; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
