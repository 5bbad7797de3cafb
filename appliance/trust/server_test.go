package trust_test

import (
	"bytes"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/trust"
)

// TestKeptServer: a server that restarts shows the certificate that browsers know, unless it no longer serves.
func TestKeptServer(t *testing.T) {
	authority := func() *trust.Authority {
		key, err := certificate.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		root, err := trust.NewRoot("lab", key, epoch)
		if err != nil {
			t.Fatal(err)
		}
		return root
	}
	own := authority()
	first := net.ParseIP("10.77.0.2")
	second := net.ParseIP("10.77.0.100")
	for name, test := range map[string]struct {
		addresses []net.IP
		later     time.Duration
		by        *trust.Authority
		damage    bool
		same      bool
	}{
		"restart":            {[]net.IP{first, second}, 59 * 24 * time.Hour, own, false, true},
		"fewer addresses":    {[]net.IP{first}, 0, own, false, true},
		"another address":    {[]net.IP{first, net.ParseIP("10.77.0.3")}, 0, own, false, false},
		"in its last third":  {[]net.IP{first}, 61 * 24 * time.Hour, own, false, false},
		"after its end":      {[]net.IP{first}, 900 * 24 * time.Hour, own, false, false},
		"before its begin":   {[]net.IP{first}, -48 * time.Hour, own, false, false},
		"another authority":  {[]net.IP{first}, 0, authority(), false, false},
		"a file cut in half": {[]net.IP{first}, 0, own, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := &memory{files: map[string][]byte{}, left: -1}
			before, err := own.PersistentServer(dir, []net.IP{first, second}, epoch)
			if err != nil {
				t.Fatal(err)
			}
			if test.damage {
				dir.files["server.pem"] = dir.files["server.pem"][:300]
			}
			for range 2 { // what is made is kept
				after, err := test.by.PersistentServer(dir, test.addresses, epoch.Add(test.later))
				if err != nil {
					t.Fatal(err)
				}
				if same := bytes.Equal(before.Certificate[0], after.Certificate[0]); same != test.same {
					t.Fatalf("the certificate is the same: %v", same)
				}
				before = after
				test.same = true
			}
		})
	}
}

// TestServerWithoutDisk: a full or broken disk does not keep people out.
func TestServerWithoutDisk(t *testing.T) {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, epoch)
	if err != nil {
		t.Fatal(err)
	}
	server, err := root.PersistentServer(fullDisk{}, nil, epoch)
	if !errors.Is(err, errFull) || server == nil || !root.IsCurrent(server, nil, epoch) {
		t.Errorf("%v, %v", server, err)
	}
}

var errFull = errors.New("no space left on device")

type fullDisk struct{}

func (fullDisk) Read(string) ([]byte, error) { return nil, os.ErrNotExist }
func (fullDisk) Write(string, []byte) error  { return errFull }
