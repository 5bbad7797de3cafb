package coordinator_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/coordinator"
)

// encryptionAfter runs the coordinator for a while, and returns its report.
func encryptionAfter(s *cephtest.Site, d time.Duration) (e api.CephEncryption) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		e = s.Converge().Data.Encryption
	}
	return e
}

func refusesCRC(s *cephtest.Site) bool { return s.Options["ms_service_mode"]["value"] == "secure" }

func allowRequirement(s *cephtest.Site, allowed bool) {
	s.Depart()
	s.Placement.CephSecure = allowed
}

func TestNewClusterRequiresEncryption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &cephtest.Site{World: cephtest.NewWorld(t), Config: cephtest.ThreeDisks(),
			Placement: cephtest.PlacedOn("id-one")()}
		s.Placement.CephSecure = true
		s.Reboot()
		if e := s.Converge().Data.Encryption; !e.Required || !refusesCRC(s) {
			t.Errorf("got %+v, options %v", e, s.Options)
		}
	})
}

func TestUpdatedClusterRequiresEncryption(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		want := func(reason string, refuses bool) {
			t.Helper()
			e := encryptionAfter(s, 2*coordinator.QuietTime)
			if e.Required != (reason == "") || !strings.Contains(e.Reason, reason) || refusesCRC(s) != refuses {
				t.Errorf("got %+v and options %v, want %q", e, s.Options, reason)
			}
		}
		want("Roost 0.4", false)
		if s.Options["ms_client_mode"]["value"] != "secure" {
			t.Errorf("clients do not encrypt: %v", s.Options)
		}

		kernel := client.Session{User: "client.till", Socket: client.TypedAddress{Type: "none", Address: "192.0.2.9:0"}}
		others := []client.Session{{User: "client.cinder",
			Socket: client.TypedAddress{Type: "any", Address: "10.77.0.3:0"}}, {User: "", Socket: kernel.Socket}}
		s.Maps.Sessions = append(others, kernel)
		allowRequirement(s, true)
		want("msgr1 is in use by client.till at 192.0.2.9", false)
		s.WantAlarm("ceph-client-unencrypted ceph: msgr1 is in use by client.till at 192.0.2.9")

		s.Maps.Sessions = others
		encryptionAfter(s, coordinator.QuietTime/2)
		if refusesCRC(s) {
			t.Error("a client that looks for another monitor is cut off")
		}
		s.Maps.Silent = []string{"mon.one"}
		encryptionAfter(s, 2*coordinator.QuietTime)
		if refusesCRC(s) {
			t.Error("the clients of a monitor that does not respond are cut off")
		}
		s.Maps.Silent = nil
		want("the OSDs on one accept msgr1 until their next restart", true)
		s.WantAlarm()

		s.PowerCut()
		s.Reboot()
		want("", true)
		allowRequirement(s, false) // a host with release 0.4 joins
		s.Maps.Sessions = []client.Session{kernel}
		want("", true)

		s.Options["override"] = map[string]string{"section": "osd", "name": "ms_service_mode", "value": "crc secure"}
		s.Reboot()
		want("an admin has set osd/ms_service_mode", true)
	})
}
