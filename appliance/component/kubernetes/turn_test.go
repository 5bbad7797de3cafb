package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

// leaseAPI serves the one Lease of the turns.
type leaseAPI struct {
	mu      sync.Mutex
	created int
	holder  string
	down    bool
	// expires is when the first holder's Lease is deleted, between a conflict and the next request.
	expires time.Time
}

func (l *leaseAPI) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	l.ServeHTTP(w, r)
	return w.Result(), nil
}

func (l *leaseAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var in struct {
		Spec          struct{ HolderIdentity string }
		Preconditions struct{ UID string }
	}
	_ = json.NewDecoder(r.Body).Decode(&in) // GET has no body
	switch {
	case l.down:
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method == http.MethodPost && l.holder == "":
		l.created++
		l.holder = in.Spec.HolderIdentity
	case l.holder == "":
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodDelete && in.Preconditions.UID == fmt.Sprint(l.created):
		l.holder = ""
	case r.Method != http.MethodGet:
		w.WriteHeader(http.StatusConflict)
		if l.created == 0 && !l.expires.IsZero() && !time.Now().Before(l.expires) {
			l.holder = ""
		}
	}
	fmt.Fprintf(w, `{"metadata": {"uid": "%d"}, "spec": {"holderIdentity": %q}}`, l.created, l.holder)
}

func TestTurns(t *testing.T) {
	const restart = 80 * time.Second
	for name, test := range map[string]struct {
		api  *leaseAPI
		want time.Duration // time until three servers have restarted
	}{
		"free":             {&leaseAPI{}, 3 * restart},
		"interrupted turn": {&leaseAPI{holder: "b"}, 3 * restart},
		"lost holder":      {&leaseAPI{holder: "x"}, turnTimeout + 3*restart},
		"no API":           {&leaseAPI{down: true}, turnTimeout + restart},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := kube.NewClient("", test.api)
				began := time.Now()
				var servers sync.WaitGroup
				for _, server := range []string{"a", "b", "c"} {
					servers.Go(func() {
						uid := takeTurn(t.Context(), client, server)
						time.Sleep(restart)
						endTurn(t.Context(), client, uid)
					})
				}
				servers.Wait()
				took := time.Since(began)
				if took < test.want || took > test.want+5*time.Second || test.api.holder != "" {
					t.Errorf("the restarts took %s, want %s; %q holds the lease", took, test.want, test.api.holder)
				}
			})
		})
	}
}

func TestLeaseDeletedAfterConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &leaseAPI{holder: "x", expires: time.Now().Add(turnTimeout)}
		if uid := takeTurn(t.Context(), kube.NewClient("", api), "a"); uid == "" {
			t.Error("the server restarts without the Lease")
		}
	})
}
