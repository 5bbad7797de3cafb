package software

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/images/release/releasetest"
)

// takeOver returns the manager of the second controller, which has fetched nothing, in a site whose third one hangs.
func (p *pair) takeOver(t *testing.T) *Manager {
	t.Helper()
	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(hung.Close)
	peers := p.mirror.config.Peers
	p.site(t, &api.Site{Controllers: []string{hung.URL, p.url, peers.Self}})
	return New(Config{Store: p.records, Depot: p.second, Site: p.mirror, Peers: peers})
}

func TestReleaseIsChosenBeforeItIsFetched(t *testing.T) {
	p := newPair(t)
	digest := p.place(t, "1", p.key)
	active := p.takeOver(t)

	if site, err := active.SetCurrent(t.Context(), store.Actor{}, digest); err != nil || site.Current != digest {
		t.Errorf("chosen for new machines: %+v, %v", site, err)
	}
	found, err := active.find(t.Context(), api.Release{Version: "1"})
	if err != nil || found.Digest != digest || found.Architecture == "" || found.Size == 0 {
		t.Errorf("found for an update: %+v, %v", found, err)
	}
	if p.second.has(t, digest) {
		t.Error("the release was fetched, so this shows nothing")
	}
}

func TestReleaseThatNobodyHas(t *testing.T) {
	p := newPair(t)
	var down atomic.Bool
	p.answered = func(http.ResponseWriter, *http.Request) bool {
		if down.Load() {
			panic(http.ErrAbortHandler)
		}
		return false
	}
	refused := func(digest images.Digest, want string) {
		t.Helper()
		_, _, err := p.mirror.Release(t.Context(), digest)
		if !api.NotFound.In(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a refusal with %q", err, want)
		}
	}
	good := p.place(t, "1", p.key)
	foreign := p.place(t, "2", releasetest.Key(t))
	refused(foreign, "edge 2: no reachable controller has it")
	refused(images.DigestOf([]byte("never pushed")), "not in the depot")
	if list, err := p.mirror.Releases(t.Context()); err != nil || len(list) != 1 || list[0].Digest != good {
		t.Errorf("listed: %+v, %v; want only the release with a good signature", list, err)
	}

	down.Store(true)
	refused(good, "restore the unreachable controllers")
	if list, err := p.mirror.Releases(t.Context()); err != nil || len(list) != 0 {
		t.Errorf("listed while its controller is away: %+v, %v", list, err)
	}
}
