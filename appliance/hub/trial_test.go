package hub_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/hub/hubtest"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// edit changes the configuration of a site, as its own operator does.
func edit(s *hubtest.Site, change func(*spec.SiteConfig)) {
	s.With(func(s *hubtest.State) {
		next := s.Configs[len(s.Configs)-1]
		next.Revision++
		change(&next)
		s.Configs = append(s.Configs, next)
	})
}

func setDNS(c *spec.SiteConfig) { c.DNS = []string{"192.0.2.1"} }

func awaitLinked(t *testing.T, s *hubtest.Site, want bool) {
	t.Helper()
	await(t, "record of the link", func() (bool, bool) { linked := s.Record().Linked; return linked, linked == want })
}

// TestTrialAcrossFailover stops the manager before it has seen a change that cuts the path.
func TestTrialAcrossFailover(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	f.Timing.Deadline = time.Millisecond
	site := f.sites("shops", 1)[0]
	awaitLinked(t, site, true)
	site.Stop()
	f.awaitSites("state=silent", 1)
	site.With(func(s *hubtest.State) { s.Blocked = hasDNS })
	edit(site, setDNS)
	site.Start()
	f.awaitSites("state=connected", 1)
	await(t, "alarm", func() (any, bool) { p := site.State().Problems; return p, p["change-undone"] != "" })
}

// TestTrialWhileNetworkIsHeld confirms what the controller has applied, or a later outage would undo it.
func TestTrialWhileNetworkIsHeld(t *testing.T) {
	t.Parallel()
	site := startHub(t, "").sites("shops", 1)[0]
	awaitLinked(t, site, true)
	site.With(func(s *hubtest.State) { s.Holding = true })
	edit(site, func(c *spec.SiteConfig) { setDNS(c); c.SearchDomains = []string{"a.example"} })
	await(t, "confirmation", func() (any, bool) {
		p := site.Record().Path
		return p, p.Confirmed["site/searchDomains"] != "" && p.Pending["site/dns"] != ""
	})
}

// TestChangeWithoutLink changes a site while its hub is down.
func TestChangeWithoutLink(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	f.Timing.Deadline = time.Millisecond
	site := f.sites("shops", 1)[0]
	awaitLinked(t, site, true)
	f.stop()
	awaitLinked(t, site, false)
	edit(site, setDNS)
	await(t, "kept change", func() (any, bool) { p := site.Record().Path; return p, p.Confirmed["site/dns"] != "" })
	if state := site.State(); len(state.Configs) != 2 {
		t.Errorf("the site has the revisions %+v", state.Configs)
	}
}

// TestBackupAfterChange changes the path on a day on which the hub already has a backup.
func TestBackupAfterChange(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	dir := t.TempDir()
	var withDNS atomic.Bool
	site.With(func(s *hubtest.State) {
		s.Backup = func() (*os.File, error) {
			withDNS.Store(present(site).DNS != nil)
			file, err := os.CreateTemp(dir, "")
			if err == nil {
				_, err = file.Write(newBackup(t, site, 1))
			}
			return file, err
		}
	})
	site.Start()
	awaitBackups := func(n int) {
		await(t, "backup", func() (any, bool) { b := f.backups(site); return b, len(b) == n })
	}
	awaitBackups(1)
	edit(site, setDNS)
	awaitBackups(2)
	if !withDNS.Load() || f.backups(site)[0].Created.IsZero() {
		t.Errorf("the backups %+v predate the change, or have no date", f.backups(site))
	}
}

// TestUnusedFormerURL raises no alarm for a former URL that the site keeps during a trial, but does not use.
func TestUnusedFormerURL(t *testing.T) {
	f := newFixture(t, "")
	other := httptest.NewTLSServer(http.NotFoundHandler())
	defer other.Close()
	f.moveTo(other.URL, "https://"+f.address)
	f.start()
	f.logIn()
	f.Timing.Deadline = time.Millisecond
	f.Timing.Retry = time.Hour
	site := f.sites("shops", 1)[0]
	write(t, "fleet.key", string(must(trust.EncodeKey(f.Key))))
	f.roost("hub charter --fleet-key fleet.key --yes --force --url https://" + f.address)
	await(t, "former URL", func() (any, bool) { urls := site.Record().FormerURLs; return urls, len(urls) > 0 })
	site.Stop() // so that the next link has the new charter
	site.Start()
	await(t, "link", func() (any, bool) { m := must(site.Manager.Membership(t.Context())); return m, m.Connected })
	awaitLinked(t, site, true)
	site.With(func(s *hubtest.State) { s.Blocked = hasDNS })
	edit(site, setDNS)
	problems := await(t, "undo", func() (map[string]string, bool) {
		p := site.State().Problems
		return p, p["change-undone"] != ""
	})
	if text := problems["hub-url-outdated"]; text != "" {
		t.Error(text)
	}
}
