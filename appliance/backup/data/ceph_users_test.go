package data

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/ceph/admin"
	"roost/appliance/spec"
)

type cephUsers []admin.User

func (c *cephUsers) Users(context.Context) ([]admin.User, error) { return slices.Clone(*c), nil }

func (c *cephUsers) AddUser(_ context.Context, u admin.User) error {
	*c = append(*c, u)
	return nil
}

func (*cephUsers) OtherPools(context.Context, []string) ([]string, error) {
	return []string{"own"}, nil
}

func (*cephUsers) HasPlainObjects(context.Context, string) (bool, error) { return false, nil }

func (*cephUsers) Options(context.Context) ([]string, error) { return nil, nil }

func TestMissingCephUsersAreRestored(t *testing.T) {
	till := admin.User{Name: "client.till", Key: "first", Caps: map[string]string{"mon": "allow r"}}
	rekeyed := admin.User{Name: "client.camera", Key: "new"}
	users := &cephUsers{till, {Name: rekeyed.Name, Key: "leaked"}}
	s := newRealSite(t, newRealTarget(t))
	config := &spec.SiteConfig{}
	s.config.CephUsers = func(context.Context) (CephUsers, error) { return users, nil }
	config.Ceph = &spec.Ceph{}
	s.enable(config)
	s.wantAlarms(0, "backups do not contain the pool of ceph/own")
	*users = cephUsers{rekeyed}
	if _, job := s.restore(api.DataRestoreRequest{All: true}); missing(job) != "ceph/.users" || len(*users) != 1 {
		t.Errorf("a revoked user must not return to a site that has lost nothing: %v, %+v", *users, job)
	}
	s.loseData()
	for _, in := range []api.DataRestoreRequest{{All: true}, {Backup: "ceph/.users", Replace: true}} {
		*users = cephUsers{rekeyed}
		_, job := s.restore(in)
		if job.State != api.Done || len(job.Notes) != 1 || !strings.Contains(job.Notes[0], rekeyed.Name) {
			t.Errorf("%+v", job)
		}
		if want := (cephUsers{rekeyed, till}); !reflect.DeepEqual(*users, want) {
			t.Errorf("got %v, want %v", *users, want)
		}
	}
}
