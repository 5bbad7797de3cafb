package ceph

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

// encryptionAfter runs the coordinator for a while, and returns its report.
func (s *site) encryptionAfter(d time.Duration) (e api.CephEncryption) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		e = s.settle().Data.Encryption
	}
	return e
}

func (s *site) refusesCRC() bool { return s.options["ms_service_mode"]["value"] == "secure" }

func (s *site) allowRequirement(allowed bool) {
	s.depart()
	s.placement.CephSecure = allowed
}

func TestNewClusterRequiresEncryption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{world: newWorld(t), config: three(), placement: placedOn("id-one")()}
		s.placement.CephSecure = true
		s.reboot()
		if e := s.settle().Data.Encryption; !e.Required || !s.refusesCRC() {
			t.Errorf("got %+v, options %v", e, s.options)
		}
	})
}

func TestUpdatedClusterRequiresEncryption(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		want := func(reason string, refuses bool) {
			t.Helper()
			e := s.encryptionAfter(2 * quietTime)
			if e.Required != (reason == "") || !strings.Contains(e.Reason, reason) || s.refusesCRC() != refuses {
				t.Errorf("got %+v and options %v, want %q", e, s.options, reason)
			}
		}
		want("Roost 0.4", false)
		if s.options["ms_client_mode"]["value"] != "secure" {
			t.Errorf("clients do not encrypt: %v", s.options)
		}

		kernel := session{"client.till", typedAddress{"none", "192.0.2.9:0"}}
		others := []session{{"client.cinder", typedAddress{"any", "10.77.0.3:0"}}, {"", kernel.Socket}}
		s.maps.sessions = append(others, kernel)
		s.allowRequirement(true)
		want("msgr1 is in use by client.till at 192.0.2.9", false)
		s.wantAlarm("ceph-client-unencrypted ceph: msgr1 is in use by client.till at 192.0.2.9")

		s.maps.sessions = others
		if s.encryptionAfter(quietTime / 2); s.refusesCRC() {
			t.Error("a client that looks for another monitor is cut off")
		}
		s.maps.silent = []string{"mon.one"}
		if s.encryptionAfter(2 * quietTime); s.refusesCRC() {
			t.Error("the clients of a monitor that does not respond are cut off")
		}
		s.maps.silent = nil
		want("the OSDs on one accept msgr1 until their next restart", true)
		s.wantAlarm()

		s.restart()
		s.reboot()
		want("", true)
		s.allowRequirement(false) // a host with release 0.4 joins
		s.maps.sessions = []session{kernel}
		want("", true)

		s.options["override"] = map[string]string{"section": "osd", "name": "ms_service_mode", "value": "crc secure"}
		s.reboot()
		want("an admin has set osd/ms_service_mode", true)
	})
}

func TestEncryptionOptionsAreAutomatic(t *testing.T) {
	for _, name := range append(sorted(encryptionOptions()), sorted(requirementOptions())...) {
		if !automaticOption.MatchString("global/" + name) {
			t.Errorf("backups report %s as an option of an admin", name)
		}
	}
}
