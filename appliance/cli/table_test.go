package cli

import (
	"strings"
	"testing"
)

func TestCellStaysInItsColumn(t *testing.T) {
	var out strings.Builder
	table := Table{Head: []string{"REASON", "NAME"}, Rows: [][]string{{"a\nb\t\x1b", "worker-0"}}}
	if err := table.Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	if want := "REASON     NAME\na; b \\x1b  worker-0\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
