package openstack

import (
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"roost/images"
)

// TestMigrationIsAllOrNothing moves the volume between boots of two series at random moments. The services never start
// on another series' schemas or on an interrupted migration, and no revert loses a write that was accepted.
func TestMigrationIsAllOrNothing(t *testing.T) {
	type data struct {
		marks
		writes   int
		migrator string // boot that has changed the schemas without a commit
	}
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		now, accepted := data{marks: marks{exists: true, series: "1"}}, 0
		var before data
		own, boot := images.Version("1"), "0"
		for n := range 60 {
			if random.IntN(4) == 0 {
				own, boot = []images.Version{"1", "2"}[random.IntN(2)], strconv.Itoa(n)
			}
			switch now.snapshot = before.series; now.needs(own, boot) {
			case needsFinish:
				now.swapped = false
			case needsRevert:
				now, before = before, data{}
				now.swapped = true
			case needsSnapshot:
				if before = now; random.IntN(3) > 0 {
					now.series, now.boot, now.migrator = own, boot, boot
				}
			case prepared:
				if now.series != own || now.migrator != "" && now.migrator != boot || now.writes != accepted {
					t.Fatalf("seed %d: series %s starts on %+v after %d writes", seed, own, now, accepted)
				}
				if now.boot == "" {
					now.writes, accepted = now.writes+1, accepted+1
				} else if random.IntN(3) == 0 {
					now.boot, now.migrator = "", ""
				}
			}
		}
	}
}

func TestMarks(t *testing.T) {
	h := &Controller{Host: Host{Root: t.TempDir()}}
	for name, text := range map[string]string{
		"data/mysql/db.frm": "", "data/roost-series": "2025.1 boot\n", "before/roost-series": "2024.2\n",
		"data/roost-restored": "id\n", "data/roost-nb.db": "",
	} {
		writeFile(t, h.Root, volumeDir+"/mysql/"+name, text)
	}
	want := marks{exists: true, series: "2025.1", boot: "boot", restored: "id", swapped: true, snapshot: "2024.2"}
	for volume, want := range map[bool]marks{true: want, false: {}} {
		if got, err := h.readMarks(volume); err != nil || got != want {
			t.Errorf("volume %v: got %+v, %v", volume, got, err)
		}
	}
}

func TestReadOnlyFront(t *testing.T) {
	h := &Host{Root: t.TempDir()}
	f := &Front{ReadOnly: filepath.Join(h.Root, readOnlyFlag)}
	passes := func(request string) bool {
		words := strings.Fields(request)
		port, _ := strconv.Atoi(words[0])
		r, w := httptest.NewRequest(words[1], words[2], nil), httptest.NewRecorder()
		r.Header.Set("User-Agent", words[3]+" gophercloud")
		f.guard(Route{Port: port}, http.NotFoundHandler()).ServeHTTP(w, r)
		return w.Code == http.StatusNotFound
	}
	if !passes("8774 POST /v2.1/servers client") {
		t.Error("a change is refused without a migration")
	}
	writeFile(t, h.Root, readOnlyFlag, "")
	for request, want := range map[string]bool{
		"8774 POST /v2.1/servers client": false, "8774 GET /v2.1/servers client": true,
		"5000 POST /v3/auth/tokens client": true, "5000 DELETE /v3/users/a client": false,
		"8774 POST /v2.1/flavors roost": true, "8774 POST /v2.1/servers/a/action roost": false,
		"443 POST /auth/login/ browser": true,
	} {
		if passes(request) != want {
			t.Errorf("%s passes: %v", request, !want)
		}
	}
}
