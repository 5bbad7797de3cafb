package assemble

import (
	"strings"
	"testing"
	"testing/fstest"
)

// TestRestricted: Ubuntu's setting counts for programs that no profile is attached to.
func TestRestricted(t *testing.T) {
	const setting, label, old = "sys/kernel/apparmor_restrict_unprivileged_userns", "self/attr/apparmor/current",
		"self/attr/current"
	for _, test := range []struct {
		name string
		proc map[string]string
		want bool
	}{
		{"no AppArmor", map[string]string{label: "unconfined\n"}, false},
		{"not in force", map[string]string{setting: "0\n", label: "unconfined\n"}, false},
		{"no profile", map[string]string{setting: "1\n", label: "unconfined\n"}, true},
		{"no profile, older kernel", map[string]string{setting: "1\n", old: "unconfined\x00"}, true},
		{"the package's profile", map[string]string{setting: "1\n", label: "roost (unconfined)\n"}, false},
		{"no label", map[string]string{setting: "1\n"}, false},
	} {
		proc := fstest.MapFS{}
		for name, text := range test.proc {
			proc[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := restricted(proc); got != test.want {
			t.Errorf("%s: %v", test.name, got)
		}
	}
}

func TestFindIDs(t *testing.T) {
	for subuid, want := range map[string]string{
		"":                              "",
		"op:100000:65536\n":             "100000 65536",
		"a:1:65536\nop:165536:65536\n":  "165536 65536",
		"1000:100000:65536\n":           "100000 65536",
		"op:100000:1000\n":              "",
		"op2:100000:65536\n":            "",
		"op:100000\nop\n:::\nop:x:y\n":  "",
		"op:x:65536\nop:-1:65536\n":     "",
		"op:100000:1\nop:200000:131072": "200000 131072",
	} {
		first, count, ok := findIDs(strings.NewReader(subuid), "op", "1000")
		if got := strings.TrimSpace(first + " " + count); got != want || ok != (want != "") {
			t.Errorf("findIDs(%q) = %q, %v", subuid, got, ok)
		}
	}
}

func TestCheckIDs(t *testing.T) {
	for uidMap, want := range map[string]string{
		"         0          0 4294967295\n": "",
		"0 1000 1\n1 100000 65536\n":         "",
		"0 1000 1\n1 100000 65535\n":         "",
		"0 1000 1\n":                         "it has 1 user IDs, and 65536 are needed",
		"0 1000 x\n":                         "cannot read the map",
		"":                                   "it has 0 user IDs",
		"0 1000 1\n1 100000 1000\n1001 200000 64535\n": "",
	} {
		err := checkIDs(uidMap)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("checkIDs(%q) = %v, want %q", uidMap, err, want)
		}
	}
}

// TestAfterIDs: the range that a user is told to take overlaps with nobody's.
func TestAfterIDs(t *testing.T) {
	for subuid, want := range map[string]int{"": 0, "op:100000:65536\n": 165536,
		"b:300000:65536\nop:100000:65536\nx\ny:z:1\n": 365536} {
		if got := afterIDs(subuid); got != want {
			t.Errorf("after %q comes %d, want %d", subuid, got, want)
		}
	}
}
