package hub_test

import (
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
)

// TestCallShares lets two readers open all the calls that they can, and then removes one and moves the other.
func TestCallShares(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	f.sites("shops", 1)
	bob := f.person("bob", "reader")
	eve := f.person("eve", "reader")
	fill := func(c *hubclient.Client) (calls []net.Conn) {
		for {
			conn, err := c.Call(t.Context(), "/v1/sites/shops-0/calls?target=api")
			if api.Busy.In(err) {
				return calls
			}
			check(t, err)
			t.Cleanup(func() { conn.Close() })
			calls = append(calls, conn)
		}
	}
	bobs := fill(bob)
	eves := fill(eve)
	own := fill(f.admin)
	if len(bobs) != 7 || len(eves) != 2 || len(own) != 2 {
		t.Fatalf("the readers have %d and %d calls, and the admin has %d", len(bobs), len(eves), len(own))
	}
	bobs[0].SetWriteDeadline(time.Now().Add(time.Second))
	if _, err := bobs[0].Write(make([]byte, 64<<20)); err == nil { // nothing reads the echo
		t.Fatal("the call has not stalled")
	}
	people := slices.DeleteFunc(slices.Clone(f.admin.Fleet.People.People), func(p api.Person) bool {
		return p.Name == "bob"
	})
	people[0].Groups = []string{"mills"}
	check(t, f.admin.Publish(t.Context(), f.admin.Fleet, people))
	carol := f.person("carol", "admin")
	await(t, "free place for each call", func() (int, bool) {
		own = slices.Concat(own, fill(f.admin), fill(carol))
		return len(own), len(own) == api.MaxCalls
	})
	for _, conn := range []net.Conn{bobs[1], eves[0]} {
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Error("a call has outlived its access")
		}
	}
	must(own[0].Write([]byte{1}))
	must(io.ReadFull(own[0], make([]byte, 1)))
}

// TestStalledReports starts nine reports that never end, on three links of one site. The hub reads only eight.
func TestStalledReports(t *testing.T) {
	t.Parallel()
	const path = "/v1/link/report"
	f := startHub(t, "")
	site := f.site("shop", "shops")
	results := make(chan error, 9)
	links := []*link.Client{f.asSite(site), f.asSite(site), f.asSite(site)}
	var uploads []io.Closer
	for i := range cap(results) {
		body, upload := io.Pipe()
		uploads = append(uploads, upload)
		go func() {
			_, err := links[i%len(links)].Stream(t.Context(), http.MethodPut, path, body)
			results <- err
		}()
	}
	await(t, "refusal", func() (int, bool) { return len(results), len(results) > 0 })
	if err := <-results; !api.Busy.In(err) {
		t.Errorf("one report too many: %v", err)
	}
	check(t, f.asSite(f.site("other", "shops")).Do(t.Context(), http.MethodPut, path, api.FleetReport{}, nil))
	for _, upload := range uploads {
		upload.Close()
	}
	for range cap(results) - 1 {
		<-results
	}
	check(t, links[0].Do(t.Context(), http.MethodPut, path, api.FleetReport{}, nil))
}
