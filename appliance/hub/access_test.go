package hub

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/session"
)

var update = flag.Bool("update", false, "rewrite the golden files")

const matrixHeader = `# The callers that the API of the hub admits. TestAccessMatrix rewrites this file with -update.
#
# x  admitted     .  refused
#
# Strangers   un  a key that the fleet does not list     new  a site without an admission
# Sites       site  an admitted site     diag  a controller of it on its diagnostic link
# Keys        R  reader     O  operator     A  admin     gA  admin of some groups
# Browsers    sR, sO, sA  sessions of these people
# Limited     V  operator of single VMs     sV  a session from before they became that
#             end  an operator whose end date has passed
#
# A handler can refuse more, such as the sites of other groups, or a document with a wrong signature.

`

func TestAccessMatrix(t *testing.T) {
	h := &Hub{sites: map[string]*site{"site": {}}, people: map[string]api.Person{
		"R": {Key: "R", Role: reader}, "O": {Key: "O", Role: operator}, "A": {Key: "A", Role: admin},
		"gA":  {Key: "gA", Role: admin, Groups: []string{"shops"}},
		"V":   {Key: "V", Role: api.RoleVMOperator, VMs: []api.FleetVM{{Site: "site"}}},
		"end": {Key: "end", Role: operator, Until: time.Now()},
	}}
	h.config.Now = time.Now
	columns := []string{"un", "new", "site", "diag", "R", "O", "A", "gA", "sR", "sO", "sA", "V", "sV", "end"}
	admits := func(column string, r *route) bool {
		c := &call{ctx: t.Context(), request: httptest.NewRequest(r.Method, "/", nil), peer: &peer{}}
		switch column {
		case "new", "site":
			c.peer.site = column
		case "diag":
			c.peer.diagnosticSite = "site"
		case "sR", "sO", "sA", "sV":
			c.ctx = context.WithValue(c.ctx, sessionKey{}, &session.Entry{Owner: h.people[column[1:]]})
		default:
			c.peer.key = column
		}
		return h.authorize(c, r) == nil
	}
	routes := h.routes()
	slices.SortStableFunc(routes, func(a, b *route) int { return strings.Compare(a.Path, b.Path) })
	var table bytes.Buffer
	w := tabwriter.NewWriter(&table, 0, 0, 1, ' ', 0)
	fmt.Fprintf(w, "#\tROUTE\t%s\tAUDIT\n", strings.Join(columns, "\t"))
	for _, r := range routes {
		row := []string{r.Method, r.Path}
		for _, column := range columns {
			mark := "."
			if admits(column, r) {
				mark = "x"
			}
			row = append(row, mark)
		}
		fmt.Fprintf(w, "%s\t%s\n", strings.Join(row, "\t"), r.action)
	}
	w.Flush()
	got := matrixHeader
	for line := range strings.Lines(table.String()) {
		got += strings.TrimRight(line, " \n") + "\n"
	}
	const file = "testdata/access.txt"
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != got {
		t.Errorf("%s has changed (%v); if that is intended, run the test with -update:\n%s", file, err, got)
	}
}
