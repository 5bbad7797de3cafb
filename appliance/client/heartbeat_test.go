package client

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

// reporter is a host's client with its controller, in a bubble of time.
type reporter struct {
	*Client

	mu       sync.Mutex // guards the fields below
	takes    time.Duration
	refuses  bool
	versions []int // of HTTP, of the requests that came
	cut      *atomic.Bool
}

func newReporter(t *testing.T) *reporter {
	a := newAuthority(t)
	far := make(lines)
	r := &reporter{}
	server := &http.Server{Handler: r, TLSConfig: a.settings(ServerName, true)}
	go server.ServeTLS(far, "", "")
	dial := func(context.Context, string, string) (net.Conn, error) {
		here, there := net.Pipe()
		far <- there
		r.mu.Lock()
		defer r.mu.Unlock()
		r.cut = new(atomic.Bool)
		return line{here, r.cut}, nil
	}
	var err error
	r.Client, err = New(Config{URL: "https://10.0.0.1:7443", Root: a.pem(), Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.Close()
		close(far)
		server.Close()
	})
	return r
}

func (r *reporter) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	io.Copy(io.Discard, request.Body) // a pipe holds nothing
	r.mu.Lock()
	takes := r.takes
	refuses := r.refuses
	r.versions = append(r.versions, request.ProtoMajor)
	r.mu.Unlock()
	time.Sleep(takes)
	if refuses {
		w.WriteHeader(http.StatusGone)
		fmt.Fprint(w, `{"status":410,"kind":"gone","detail":"no such host"}`)
		return
	}
	fmt.Fprint(w, `{"schema":1,"host":"a"}`)
}

// expect sends a report after change, and demands that the controller gets it in these versions of HTTP.
func (r *reporter) expect(t *testing.T, step string, change func(), took time.Duration, versions ...int) {
	t.Helper()
	r.mu.Lock()
	r.versions = nil
	change()
	r.mu.Unlock()
	began := time.Now()
	orders, err := r.Report(t.Context(), api.Report{Schema: 1})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refuses != api.Gone.In(err) || !r.refuses && (err != nil || orders.Host != "a") {
		t.Errorf("%s: %+v, %v", step, orders, err)
	}
	if got := time.Since(began); got != took || !slices.Equal(r.versions, versions) {
		t.Errorf("%s: HTTP %v in %v, want %v in %v", step, r.versions, got, versions, took)
	}
}

// TestReportsTakeTheCheapWay, but neither a slow controller nor a dead connection costs one.
func TestReportsTakeTheCheapWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const long = 20 * time.Second
		r := newReporter(t)
		r.expect(t, "prompt", func() {}, 0, 1)
		r.expect(t, "a cut connection", func() { r.cut.Store(true) }, http1Timeout, 2)
		r.expect(t, "after it", func() {}, 0, 1)
		r.expect(t, "a slow controller", func() { r.takes = long }, http1Timeout+long, 1, 2)
		r.expect(t, "still slow", func() {}, long, 2)
		r.expect(t, "no longer", func() { r.takes = 0 }, 0, 2)
		r.expect(t, "prompt again", func() {}, 0, 1)
		r.expect(t, "a refusal", func() { r.refuses = true }, 0, 1)
	})
}

func TestReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReporter(t)
		before := r.Reported(time.Hour)
		r.expect(t, "an answer", func() {}, 0, 1)
		time.Sleep(5 * time.Second)
		got := []bool{before, r.Reported(5 * time.Second), r.Reported(4 * time.Second)}
		r.expect(t, "a refusal", func() { r.refuses = true }, 0, 1)
		if got, want := append(got, r.Reported(time.Hour)), []bool{false, true, false, false}; !slices.Equal(got,
			want) {
			t.Errorf("before any report, in time, too late, after a refusal: got %v, want %v", got, want)
		}
	})
}
