package control

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// TestTrialWithOutdatedHost starts a controller in sites whose worker runs various releases.
func TestTrialWithOutdatedHost(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	previous := &api.Release{Declaration: &images.Declaration{Features: images.Declare(nil).Features}}
	for name, test := range map[string]struct {
		running      *api.Release
		trial, fails bool
	}{
		"before 0.4": {&api.Release{}, true, true},
		"committed":  {&api.Release{}, false, false},
		"0.4":        {previous, true, false},
		"unknown":    {nil, true, false},
	} {
		root := t.TempDir()
		_, err := s.Update(t.Context(), func(tx *store.Tx) error {
			h := &api.Host{ID: "w", Name: "w", Phase: api.InService, Software: api.Software{Running: test.running}}
			store.Hosts().Put(tx, h)
			return os.MkdirAll(filepath.Join(root, filepath.Dir(controlStatusFile)), 0o755)
		})
		if err != nil {
			t.Fatal(err)
		}
		c := &Control{core: core{store: s, config: Config{trial: test.trial}}}
		err = NewUnit(root, slog.New(slog.DiscardHandler)).checkTrial(t.Context(), c)
		if errors.Is(err, images.ErrSkippedRelease) != test.fails || SkipsRelease(root) != test.fails {
			t.Errorf("%s: got %v, and the daemon reads %v", name, err, SkipsRelease(root))
		}
	}
}
