package enroll

import (
	"slices"
	"testing"

	"roost/appliance/api"
)

func TestProperUUID(t *testing.T) {
	for _, filler := range []string{
		"", "Not Settable", "00000000-0000-0000-0000-000000000000", "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF",
		"fefefefe-fefe-fefe-fefe-fefefefefefe",
		"03000200-0400-0500-0006-000700080009", "00020003-0004-0005-0006-000700080009",
		"52309712-ffff-ffff-ffff-ffffffffffff", "78563412-3412-7856-90ab-cddeefaabbcc",
	} {
		if got := api.UniqueUUID(filler); got != "" {
			t.Errorf("%q counts as %q", filler, got)
		}
	}
	for proper, swapped := range map[string]string{
		"4c4c4544-0051-3410-8051-b5c04f375931": "44454c4c-5100-1034-8051-b5c04f375931",
		"aaaaaaaa-0000-4000-8000-000000000001": "aaaaaaaa-0000-0040-8000-000000000001",
	} {
		if api.UniqueUUID(proper) != proper || !api.SameUUID(proper, swapped) || !api.SameUUID(swapped, proper) {
			t.Errorf("%s does not tell a machine", proper)
		}
	}
}

func TestOwnMACs(t *testing.T) {
	pci := api.NIC{MAC: "3C:EC:EF:00:00:01", Bus: "0000:3b:00.0", Driver: "ixgbe"}
	virtual := api.NIC{MAC: "52:54:00:00:00:01", Bus: "virtio0", Driver: "virtio_net"}
	controller := api.NIC{MAC: "06:00:00:00:00:01", Bus: "1-14:1.0", Driver: "cdc_ether"}
	dock := api.NIC{MAC: "00:e0:4c:68:00:01", Bus: "2-1.4:1.0", Driver: "r8152"}
	filler := api.NIC{MAC: "00:11:22:33:44:55", Bus: "0000:01:00.0", Driver: "r8169"}
	for name, test := range map[string]struct {
		nics []api.NIC
		want []string
	}{
		"a server with the card of its management controller": {
			[]api.NIC{pci, controller}, []string{"3c:ec:ef:00:00:01"},
		},
		"a virtual machine":               {[]api.NIC{virtual}, []string{"52:54:00:00:00:01"}},
		"a laptop in a dock":              {[]api.NIC{pci, dock}, []string{"3c:ec:ef:00:00:01"}},
		"a tablet that has only its dock": {[]api.NIC{dock, controller}, []string{"00:e0:4c:68:00:01"}},
		"a card whose address was never written": {
			[]api.NIC{filler, {MAC: "00:00:00:00:00:00"}, {MAC: "ff:ff:ff:ff:ff:ff"}}, nil,
		},
		"a controller's card whose place is unknown": {
			[]api.NIC{{MAC: "06:00:00:00:00:01", Driver: "rndis_host"}}, nil,
		},
	} {
		if got := ownMACs(&api.Inventory{NICs: test.nics}); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

// FuzzClaim has machines say anything of themselves.
func FuzzClaim(f *testing.F) {
	f.Add("4c4c4544-0051-3410-8051-b5c04f375931", "52:54:00:00:00:01", "1-14:1.0", "cdc_ether")
	f.Add("00000000000000000000000000000000----", "00:00:00:00:fe:80:00:00:00:00:00:00:02:00:5e:10:00:00:00:01", "-:.",
		"")
	f.Fuzz(func(t *testing.T, uuid, mac, bus, driver string) {
		i := &api.Inventory{NICs: []api.NIC{{MAC: mac, Bus: bus, Driver: driver}}}
		i.System.UUID = uuid
		c := claimOf("", i)
		h := &api.Host{HostAdmission: api.HostAdmission{UUID: uuid}, HostHardware: api.HostHardware{MACs: i.MACs()}}
		if len(c.macs) > 0 && !sameHardware(c, h) || (c.uuid != "" || len(c.macs) > 0) && !sharesIdentifier(c, h) {
			t.Errorf("a machine is not itself: %+v", c)
		}
	})
}
