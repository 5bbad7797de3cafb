package enroll

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestForgetOwnerOfInstance(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	for in, refused := range map[*api.ServiceInstance]bool{
		{Host: "a", Exclusive: true}:         true,
		{Host: "a", Address: "192.0.2.5/24"}: true,
		{Host: "a"}:                          false,
		{Host: "b", Exclusive: true}:         false,
	} {
		_, err := s.Update(t.Context(), func(tx *store.Tx) error {
			store.Hosts().Put(tx, &api.Host{ID: "a", Name: "a"})
			store.ServiceGroups().Put(tx, &api.ServiceGroup{Name: "db", Instances: []api.ServiceInstance{*in}})
			return nil
		})
		if err == nil {
			err = s.View(t.Context(), func(tx *store.Tx) error {
				_, err := new(Manager).forget(tx, store.Actor{}, "a", &api.ForgetRequest{})
				return err
			})
		}
		if refused && !api.Conflict.In(err) || !refused && err != nil {
			t.Errorf("%+v: got %v", in, err)
		}
	}
}
