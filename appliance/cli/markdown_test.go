package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestMarkdown(t *testing.T) {
	run := func(*cobra.Command, []string) error { return nil }
	history := &cobra.Command{Use: "history [N]", Aliases: []string{"ls"}, Short: "List revisions", RunE: run}
	config := &cobra.Command{
		Use: "config", Short: "Edit", RunE: run, Example: "  roost site config\n  roost site config -n",
		Long: "Edit <a|b> with\n--edit in $EDITOR; see roost site config history:\n\n  dns:\n    - 10.0.0.1",
	}
	config.Flags().BoolP("dry-run", "n", false, "only show")
	config.AddCommand(history)
	site := Noun("site", "Manage sites", config)
	site.PersistentFlags().Int("keep", 3, "number to keep")
	root := &cobra.Command{Use: "roost", Short: "Run sites", RunE: run}
	root.PersistentFlags().String("site", "", "site to use")
	root.AddCommand(site, Manual(), HelpTopic("exit-codes", "Exit codes", "Status:\n\n    0  success"))
	root.CompletionOptions.DisableDefaultCmd = true
	Conform(root)
	var out strings.Builder
	root.SetOut(&out)
	root.SetArgs([]string{"manual", "--markdown"})
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	page := strings.ReplaceAll(out.String(), "`", "'")
	for _, want := range []string{
		"| [roost site](#roost-site) | Manage sites |\n",
		"[Exit codes](#exit-codes)",
		"## Global flags\n\n| Flag | Description |\n|---|---|\n| '--site string' | site to use |\n",
		"## roost site\n\nManage sites.\n\n| Command |",
		"### roost site config\n\n'''text\nroost site config\n'''\n\n",
		"Edit \\<a\\|b> with '--edit' in '$EDITOR'; see 'roost site config history':\n\n'''text\ndns:\n  - 10.0.0.1\n'''\n",
		"| '-n, --dry-run' | only show |\n| '--keep int' | number to keep (default: '3') |\n\n",
		"'''sh\nroost site config\nroost site config -n\n'''\n",
		"roost site config history [N]\n'''\n\nList revisions.\n\nAlias: 'ls'.\n",
		"## Exit codes\n\nStatus:\n\n'''text\n0  success\n'''\n",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not contain %q", want)
		}
	}
	if strings.Contains(page, "roost manual") || t.Failed() {
		t.Errorf("page:\n%s", page)
	}
}
