package released

import (
	"slices"
	"strings"
	"testing"
)

// TestSettingsOfFourthRelease checks the list from which package spec learns which settings release 0.4 drops.
func TestSettingsOfFourthRelease(t *testing.T) {
	frozen, _, _ := strings.Cut(string(readFile(t, namesFile)), "# Audit actions of release 0.4")
	want := []string{"kubernetes.encryptForWitness", "networkDefaults"} // removed since
	for line := range strings.Lines(frozen) {
		if words := strings.Fields(line); len(words) == 2 && (words[0] == "site-config" || words[0] == "host-config") {
			want = append(want, words[1])
		}
	}
	slices.Sort(want)
	got := strings.Split(strings.TrimSpace(string(readFile(t, "../../appliance/spec/settings-0.4.txt"))), "\n")
	if !slices.Equal(got[1:], slices.Compact(want)) {
		t.Error("settings-0.4.txt differs from the frozen names; a new setting must not be listed there")
	}
}
