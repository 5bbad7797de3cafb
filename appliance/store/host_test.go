package store

import (
	"testing"

	"roost/appliance/api"
)

func TestFindHostByHardware(t *testing.T) {
	s, err := Open(t.Context(), Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, err = s.Update(t.Context(), func(tx *Tx) error {
		Hosts().Put(tx, &api.Host{
			ID: "aaaaaaaa", Name: "a",
			HostHardware: api.HostHardware{
				Serial: "SN1", MACs: []string{"52:54:00:00:00:0a", "52:54:00:00:00:ff"},
			},
			HostStatus: api.HostStatus{Addresses: []string{"10.77.0.130/24"}},
		})
		Hosts().Put(tx, &api.Host{
			ID: "bbbbbbbb", Name: "b",
			HostHardware: api.HostHardware{Serial: "aaaaaa", MACs: []string{"52:54:00:00:00:ff"}},
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for ref, want := range map[string]string{
		"52-54-00-00-00-0A": "a", "sn1": "a", "10.77.0.130": "a",
		"aaaaaa":            "a", // an id outranks a serial number
		"52:54:00:00:00:ff": "",  // both report it
	} {
		err := s.View(t.Context(), func(tx *Tx) error {
			h, err := FindHost(tx, ref)
			if err == nil && h.Name != want {
				t.Errorf("%s finds %s, want %q", ref, h.Name, want)
			}
			return err
		})
		if (want == "") != api.Conflict.In(err) || want != "" && err != nil {
			t.Errorf("%s: %v", ref, err)
		}
	}
}

func TestUnknownHostHint(t *testing.T) {
	const list = "roost host list shows all hosts"
	const expiry = "; an unapproved machine is forgotten after a day offline, until it boots from the network again"
	for ref, want := range map[string]string{
		"wroker-0":          "did you mean worker-0? " + list,
		"database":          list,
		"new-3f2a9c":        list + expiry,
		"52:54:00:00:00:0a": list + expiry,
	} {
		if got := unknownHostHint(ref, []string{"controller-0", "worker-0"}); got != want {
			t.Errorf("%s: got %q, want %q", ref, got, want)
		}
	}
}
