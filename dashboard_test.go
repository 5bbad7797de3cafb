package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/server"
	"roost/test/scenario"
)

// TestDashboard checks that the Grafana dashboard names only metrics that exist, and that promtool parses its queries.
func TestDashboard(t *testing.T) {
	var out, stderr bytes.Buffer
	if run(t.Context(), []string{"site", "metrics", "--dashboard"}, strings.NewReader(""), &out, &stderr) != 0 ||
		!json.Valid(out.Bytes()) {
		t.Fatalf("%s%s", &stderr, &out)
	}
	for _, name := range regexp.MustCompile(`roost_\w+`).FindAllString(out.String(), -1) {
		if !bytes.Contains(server.MetricsReference(), []byte("| `"+name+"` |")) {
			t.Errorf("there is no metric %s", name)
		}
	}
	rules := "groups:\n- name: dashboard\n  rules:\n"
	for _, query := range regexp.MustCompile(`"expr": ("(\\.|[^"\\])*")`).FindAllStringSubmatch(out.String(), -1) {
		rules += "  - {record: query, expr: " + query[1] + "}\n"
	}
	file := filepath.Join(t.TempDir(), "rules.yml")
	promtool := scenario.Programs(t, "monitoring") + "/usr/bin/promtool"
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil || !strings.Contains(rules, "roost_") {
		t.Fatalf("%v: %s", err, rules)
	}
	check := exec.CommandContext(t.Context(), promtool, "check", "rules", "--lint=none", file)
	if text, err := check.CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, text)
	}
}
