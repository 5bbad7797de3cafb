package builder_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"roost/builder/archive"
	"roost/builder/program"
	"roost/images/keys"
	"roost/test/scenario"
)

// small is what a popular package stands on.
const small = `architecture: amd64
name: popular
version: 1.0.0
base:
  distribution: debian
  minimum: essential
  suites:
    - {name: trixie, components: [main]}
packages: [systemd, systemd-sysv, systemd-boot-efi, kmod, mount, %s]
kernel:
  flavour: cloud
  modules: [{drop: "kernel/**"}]
slot: {root: 4GiB, verity: 64MiB, state: 1GiB}
`

// TestPopularPackages builds an image with each package of testdata/popular.txt, which server administrators install
// often, and prints the table of those that fail. A line of that file that goes on with a reason names one that cannot
// be built.
func TestPopularPackages(t *testing.T) {
	scenario.Require(t, "popular")
	list, err := os.ReadFile(filepath.Join("testdata", "popular.txt"))
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.Collect(strings.Lines(string(list)))
	source, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	roost := filepath.Join(dir, "roost")
	set := filepath.Join(dir, "keys")
	compileRoost(t, source, roost)
	if err := keys.Init(set, "Test"); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex // guards table
	var table []string
	t.Cleanup(func() {
		scenario.Figure(t, "packages built", fmt.Sprintf("%d of %d", len(lines)-len(table), len(lines)))
		slices.Sort(table)
		t.Logf("not built:\n%s", strings.Join(table, "\n"))
	})
	build := func(t *testing.T, name, reason string) {
		place := t.TempDir()
		file := filepath.Join(place, "popular.yaml")
		depot := filepath.Join(place, "depot")
		if err := os.WriteFile(file, fmt.Appendf(nil, small, name), 0o644); err != nil {
			t.Fatal(err)
		}
		err := popular(t, roost, "lock", file)
		if err == nil {
			err = popular(t, roost, "build", file, "--source", source, "--keys", set, "--depot", depot)
		}
		if err != nil {
			mu.Lock()
			table = append(table, fmt.Sprintf("%s: %v", name, err))
			mu.Unlock()
		}
		if (err != nil) != (reason != "") {
			t.Errorf("%s is listed with the reason %q, and building it ended with: %v", name, reason, err)
		}
	}
	inBatches(t, lines, build)
}

// inBatches calls build in a parallel subtest for each line of the list. Each batch has a cache of its own, because
// the trees take gigabytes, and nothing uses them again.
func inBatches(t *testing.T, lines []string, build func(t *testing.T, name, reason string)) {
	for batch := range slices.Chunk(lines, 30) {
		t.Run("batch", func(t *testing.T) {
			cache := t.TempDir()
			shareCache(t, cache, archive.SectionBlobs, program.Section)
			t.Setenv("ROOST_CACHE", cache)
			for _, line := range batch {
				name, reason, _ := strings.Cut(strings.TrimSpace(line), " ")
				t.Run(name, func(t *testing.T) { t.Parallel(); build(t, name, reason) })
			}
		})
	}
}

// popular runs a verb of roost and returns what it says when it fails.
func popular(t *testing.T, roost string, args ...string) error {
	out, err := exec.CommandContext(t.Context(), roost, args...).CombinedOutput()
	if err == nil {
		return nil
	}
	_, said, _ := strings.Cut(string(out), "roost: cannot ") // what went before it are warnings and progress
	return errors.New("cannot " + strings.TrimSpace(said))
}
