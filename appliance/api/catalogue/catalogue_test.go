package catalogue

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// TestCatalogue reads the embedded catalogue, which [Parse] validates.
func TestCatalogue(t *testing.T) {
	kinds, err := Parse(source())
	if err != nil {
		t.Fatal(err)
	}
	current := slices.DeleteFunc(slices.Clone(kinds), func(k Kind) bool { return k.Retired })
	if !slices.EqualFunc(current, All(), func(a, b Kind) bool { return a.ID == b.ID }) {
		t.Error("All returns other kinds")
	}
	for _, k := range kinds {
		if found, ok := Get(k.ID); !ok || found.Title != k.Title {
			t.Errorf("Get(%q) returns %q, %v", k.ID, found.Title, ok)
		}
	}
	if _, ok := Get("no-such-alarm"); ok {
		t.Error("there is an alarm of any name")
	}
}

// TestPlainWords checks that texts use only well-known abbreviations, and give instructions instead of referrals.
func TestPlainWords(t *testing.T) {
	abbreviation := regexp.MustCompile(`\b[A-Z][A-Z0-9]+\b`)
	known := []string{
		"API", "BMC", "CA", "CPU", "CRC", "DHCP", "DNS", "ECC", "IP", "MAC", "NIC", "OOM", "OSD", "RAID", "RTC", "S3",
		"SD", "SSH", "UDP", "USB", "VLAN", "VM", "NTP", "PTP", "LACP", "MTU", "URL", "TPM", "UPS",
	}
	for _, k := range All() {
		texts := []string{k.Title, k.Means, k.Effect, k.Ends}
		for _, step := range k.Remedy {
			texts = append(texts, step.Do)
		}
		for _, text := range texts {
			for _, word := range abbreviation.FindAllString(text, -1) {
				if !slices.Contains(known, word) {
					t.Errorf("%s: nobody explains %s: %s", k.ID, word, text)
				}
			}
			if lower := strings.ToLower(text); strings.Contains(lower, "contact") || strings.Contains(lower, "please") {
				t.Errorf("%s: say what to do instead: %s", k.ID, text)
			}
		}
	}
}

// TestCauses: who switches a host off sees one alarm, and a cause is never hidden behind what it causes.
func TestCauses(t *testing.T) {
	for _, test := range []struct {
		cause, consequence string
		want               bool
	}{
		{"host-offline", "ceph-disk-down", true},
		{"host-offline", "link-down", true},
		{"host-offline", "host-restart-late", false}, // both cover the host
		{"host-offline", "custom", false},
		{"host-offline", "address-conflict", false},
		{"disk-failing", "disk-missing", true},
		{"disk-missing", "disk-failing", false},
		{"disk-missing", "filesystem-full", false},
	} {
		cause, _ := Get(test.cause)
		consequence, _ := Get(test.consequence)
		if slices.Contains(consequence.Causes, test.cause) != test.want {
			t.Errorf("%s follows from %s", test.consequence, consequence.Causes)
		}
		if slices.Contains(cause.Consequences, test.consequence) != test.want {
			t.Errorf("%s causes %s", test.cause, cause.Consequences)
		}
	}
}

func TestValidate(t *testing.T) {
	for name, test := range map[string]struct{ old, with, want string }{
		"an id twice": {
			"id: disk-missing", "id: disk-failing", "alarm disk-failing: duplicate id",
		},
		"a number as id":    {"id: disk-missing", "id: 100.110", "want an id of lower-case words"},
		"an unknown field":  {"covers:", "cover:", "field cover not found"},
		"an unknown entity": {"entity: host/disk", "entity: disk", `its entity "disk" is unknown`},
		"an unknown cause":  {"[disk-failing]", "[disk-broken]", "its cause disk-broken does not exist"},
		"a circle": {
			"[disk-failing]", "[disk-missing]", "alarm disk-missing: it is among its own causes",
		},
		"no remedy":              {"remedy:\n        - do: Push the disk in again.", "remedy: []", "it has no remedy"},
		"an unknown placeholder": {"FILE", "PATH", `the placeholder PATH in "roost site backup PATH" is unknown`},
		"an unknown severity":    {"severity: major", "severity: severe", `not "severe"`},
		"a lower second severity": {
			"worse: {severity: critical", "worse: {severity: warning", `it cannot become "warning"`,
		},
		"no reason to get worse":  {"limit: 95}", "}", "want one reason"},
		"limits in wrong order":   {"limit: 95", "limit: 80", "is not beyond the first one"},
		"a limit that is none":    {"value: 85", "value: .nan", "want a limit with a unit"},
		"an unknown hold":         {"holds: host", "holds: none", `it cannot hold back "none"`},
		"service never":           {"worse: {severity: critical, limit: 95}", "", "never reaches"},
		"a duration without unit": {"after: 1m", "after: 1", "missing unit"},
		"no full stop":            {"will fail soon.", "will fail soon", "want sentences that end with a full stop"},
		"a long sentence": {
			"will fail soon.", strings.Repeat("maybe ", 20) + "fail.", "a sentence has 26 words, at most 20",
		},
		"two sentences in a step": {"Push the disk in again.", "Wait. Push it.", "a step is one sentence"},
		"a clause with full stop": {"is replaced", "is replaced.", "are clauses"},
		"no title":                {"title: Disk is missing", "title: ''", "want a title"},
	} {
		small := read(t, "small.yaml")
		if !strings.Contains(small, test.old) {
			t.Fatalf("%s: the file has no %q", name, test.old)
		}
		_, err := Parse([]byte(strings.Replace(small, test.old, test.with, 1)))
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

// TestTexts compares what people read with files. go test -update rewrites them.
func TestTexts(t *testing.T) {
	kinds, err := Parse([]byte(read(t, "small.yaml")))
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"small.md": Markdown(kinds)}
	for _, k := range kinds {
		texts["small.txt"] += k.Explain() + "\n"
	}
	for name, got := range texts {
		if *update {
			if err := os.WriteFile(filepath.Join("testdata", name), []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want := read(t, name); got != want {
			t.Errorf("%s:\n%s\nwant:\n%s", name, got, want)
		}
	}
}

// TestFits: an explanation fits into a terminal.
func TestFits(t *testing.T) {
	for _, k := range All() {
		for line := range strings.Lines(k.Explain()) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
				t.Errorf("%s: a line has %d columns: %s", k.ID, n, line)
			}
		}
	}
}

func TestJudge(t *testing.T) {
	full, _ := Get("filesystem-full")
	short, _ := Get("memory-short")
	worn, _ := Get("disk-worn")
	for _, test := range []struct {
		kind  Kind
		value float64
		have  Severity
		want  Severity
	}{
		{full, 84.9, "", ""},
		{full, 85, "", Major},
		{full, 81, Major, Major}, // not gone before it is under 80 %
		{full, 79, Major, ""},
		{full, 95, Major, Critical},
		{full, 91, Critical, Critical},
		{full, 89, Critical, Major},
		{full, 10, Critical, ""},
		{short, 11, "", ""},
		{short, 10, "", Major},
		{short, 11, Major, Major},
		{short, 13, Major, ""},
		{short, 3, "", Critical},
		{worn, 99, "", Warning},
		{worn, 100, Warning, Minor},
	} {
		if got := test.kind.Evaluate(test.value, test.have); got != test.want {
			t.Errorf("%s: %g after %q is %q, want %q", test.kind.ID, test.value, test.have, got, test.want)
		}
	}
}

func TestLevels(t *testing.T) {
	full, _ := Get("ceph-full")
	if full.AffectsService(Major) || !full.AffectsService(Critical) || full.HoldsAt(Major) != "" ||
		full.HoldsAt(Critical) != HoldAll {
		t.Error("full storage stops service and updates at another severity than critical")
	}
	worn, _ := Get("disk-worn")
	single, _ := Get("administrator-single")
	if worn.AffectsService(Minor) || worn.HoldsAt(Minor) != "" ||
		worn.Mandatory() || !full.Mandatory() || !single.Mandatory() {
		t.Error("a worn disk counts like full storage")
	}
}

func TestFill(t *testing.T) {
	step := Step{Run: "roost host logs HOST --unit SERVICE"}
	for service, want := range map[string]string{
		"ceph-osd@3.service": "roost host logs worker-0 --unit ceph-osd@3.service",
		"":                   "roost host logs worker-0 --unit SERVICE",
		"x;reboot":           "roost host logs worker-0 --unit SERVICE",
		"$(reboot)":          "roost host logs worker-0 --unit SERVICE",
		"--follow":           "roost host logs worker-0 --unit SERVICE",
		"a b":                "roost host logs worker-0 --unit SERVICE",
	} {
		if got := step.Fill(map[string]string{"HOST": "worker-0", "SERVICE": service}); got != want {
			t.Errorf("%q gives %q", service, got)
		}
	}
}

// FuzzParse: whatever a changed catalogue holds, what is accepted can be explained and used.
func FuzzParse(f *testing.F) {
	small, err := os.ReadFile("testdata/small.yaml")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(small)
	f.Add([]byte("- area: A\n  kinds: [{id: a}]\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		kinds, err := Parse(text)
		if err != nil {
			return
		}
		for _, k := range kinds {
			if k.Explain() == "" || k.Evaluate(1, k.Evaluate(100, "")) != "" && k.Severity == "" {
				t.Errorf("alarm %s cannot be explained", k.ID)
			}
		}
	})
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
