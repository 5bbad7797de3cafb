package released

import (
	"bytes"
	"context"
	"errors"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/control"
)

// TestRestore backs up the site of the first released version, forgets a host, and returns to the backup, which has
// all others. The site has no key for that but those it was made with.
func TestRestore(t *testing.T) {
	dir := unpack(t)
	id := identity(t, filepath.Join(dir, "controller"))
	began := time.Now()
	own := operatorContext(t, filepath.Join(dir, "operator", "lab.json"))
	run := func(do func(site *client.Client)) {
		t.Helper()
		config, err := control.Installed(id)
		if err != nil {
			t.Fatal(err)
		}
		config.Dir = filepath.Join(dir, "controller", "control")
		config.Addresses = []net.IP{net.IPv4(127, 0, 0, 1)}
		config.Now = func() time.Time { return stored.Add(time.Since(began)) }
		c, err := control.Open(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- c.Run(ctx, listener) }()
		defer func() {
			stop()
			if err := <-ended; err != nil && !errors.Is(err, control.ErrRestored) {
				t.Error(err)
			}
		}()
		own.URL = "https://" + listener.Addr().String()
		site, err := own.Client()
		if err != nil {
			t.Fatal(err)
		}
		defer site.Close()
		do(site)
	}
	var before []api.Host
	run(func(site *client.Client) {
		var file bytes.Buffer
		err := site.Backup(t.Context(), &file)
		if err != nil {
			t.Fatal(err)
		}
		before, _, err = site.Hosts(t.Context())
		if err != nil || len(before) < 2 {
			t.Fatalf("%d hosts, %v", len(before), err)
		}
		if err := site.Forget(t.Context(), "worker-0"); err != nil {
			t.Fatal(err)
		}
		before = slices.DeleteFunc(before, func(h api.Host) bool { return h.Name == "worker-0" })
		if _, err := site.Restore(t.Context(), &file, ""); err != nil {
			t.Fatal(err)
		}
	})
	run(func(site *client.Client) {
		after, _, err := site.Hosts(t.Context())
		if err != nil || len(after) != len(before) {
			t.Fatalf("%d hosts, %v", len(after), err)
		}
		status, err := site.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if p := status.Placement; p.Revision == 0 || p.Clustered || len(p.Servers) != 1 ||
			p.Servers[0].Host != id.Assignment.Host {
			t.Errorf("the placement is %+v, want all roles on the controller", p)
		}
		for i := range after {
			a := after[i]
			b := before[i]
			same := a.ID == b.ID && a.Fingerprint == b.Fingerprint
			if !same || !reflect.DeepEqual(a.Software.Running, b.Software.Running) {
				t.Errorf("host %+v was %+v", a, b)
			}
		}
	})
}
