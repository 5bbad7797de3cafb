package controlplane

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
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
		now := data{marks: marks{exists: true, series: "1"}}
		accepted := 0
		var before data
		own := images.Version("1")
		boot := "0"
		for n := range 60 {
			if random.IntN(4) == 0 {
				own = []images.Version{"1", "2"}[random.IntN(2)]
				boot = strconv.Itoa(n)
			}
			now.snapshot = before.series
			switch now.needs(own, boot) {
			case needsFinish:
				now.swapped = false
			case needsRevert:
				now = before
				before = data{}
				now.swapped = true
			case needsSnapshot:
				before = now
				if random.IntN(3) > 0 {
					now.series = own
					now.boot = boot
					now.migrator = boot
				}
			case prepared:
				if now.series != own || now.migrator != "" && now.migrator != boot || now.writes != accepted {
					t.Fatalf("seed %d: series %s starts on %+v after %d writes", seed, own, now, accepted)
				}
				if now.boot == "" {
					now.writes++
					accepted++
				} else if random.IntN(3) == 0 {
					now.boot = ""
					now.migrator = ""
				}
			}
		}
	}
}

func TestMarks(t *testing.T) {
	h := &Agent{Part: deployment.Part{Root: t.TempDir()}}
	for name, text := range map[string]string{
		"data/mysql/db.frm": "", "data/roost-series": "2025.1 boot\n", "before/roost-series": "2024.2\n",
		"data/roost-restored": "id\n", "data/roost-nb.db": "",
	} {
		openstacktest.WriteFile(t, h.Root, deployment.VolumeDir+"/mysql/"+name, text)
	}
	want := marks{exists: true, series: "2025.1", boot: "boot", restored: "id", swapped: true, snapshot: "2024.2"}
	for volume, want := range map[bool]marks{true: want, false: {}} {
		if got, err := h.readMarks(volume); err != nil || got != want {
			t.Errorf("volume %v: got %+v, %v", volume, got, err)
		}
	}
}
