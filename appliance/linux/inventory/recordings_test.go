package inventory

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"golang.org/x/tools/txtar"
)

var recordings = flag.String("recordings", "testdata/recordings", "directory with one tree for each machine")

// TestRecordings compares topologies with hwloc's. A recording is a directory or a txtar archive with proc, sys, and
// the output of lstopo --disallowed -v in lstopo.txt.
func TestRecordings(t *testing.T) {
	entries, err := os.ReadDir(*recordings)
	if len(entries) == 0 {
		t.Fatalf("%s has no recordings: %v", *recordings, err)
	}
	for _, entry := range entries {
		t.Run(entry.Name(), func(t *testing.T) {
			root := filepath.Join(*recordings, entry.Name())
			if archive, err := txtar.ParseFile(root); err == nil {
				root = plant(t, archive)
			}
			lstopo, err := os.ReadFile(filepath.Join(root, "lstopo.txt"))
			if err != nil {
				t.Fatal(err)
			}
			i := Read(root)
			counts := map[string]int{
				"Package": i.CPU.Sockets, "Core": i.CPU.Cores, "PU": i.CPU.Threads, "NUMANode": max(1, len(i.NUMA)),
			}
			t.Log(counts)
			for kind, got := range counts {
				want := regexp.MustCompile(`depth -?\d+:\s+(\d+) ` + kind + `\b`).FindSubmatch(lstopo)
				if want == nil || string(want[1]) != fmt.Sprint(got) {
					t.Errorf("got %d of the type %s; hwloc has %q", got, kind, want)
				}
			}
		})
	}
}
