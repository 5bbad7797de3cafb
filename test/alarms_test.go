package test

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"roost/appliance/fault/catalogue"
)

// onMachines are kinds that need a kernel which the tests of packages do not have: the device mapper.
var onMachines = []string{"slot-damaged"}

// TestAlarmsAreRaised holds the catalogue against the code: each kind of alarm is planned, or something raises it and a
// test has seen that.
func TestAlarmsAreRaised(t *testing.T) {
	word := regexp.MustCompile(`[a-z0-9]+(-[a-z0-9]+)+|custom`)
	raised, seen := map[string]bool{}, map[string]bool{}
	for _, s := range sources(t) {
		if !strings.HasPrefix(s.pkg, "appliance") || s.pkg == "appliance/fault/catalogue" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			literal, ok := n.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING {
				return true
			}
			text, err := strconv.Unquote(literal.Value)
			if err != nil {
				t.Fatal(err)
			}
			if !s.test {
				raised[text] = true
				return true
			}
			for _, name := range word.FindAllString(text, -1) {
				seen[name] = true
			}
			return true
		})
	}
	for _, k := range catalogue.All() {
		switch {
		case k.Planned && raised[k.ID]:
			t.Errorf("%s is planned, but the code has it", k.ID)
		case k.Planned:
		case !raised[k.ID]:
			t.Errorf("%s is raised by nothing; say planned: true, or raise it", k.ID)
		case !seen[k.ID] && !slices.Contains(onMachines, k.ID):
			t.Errorf("%s is raised, but in no test", k.ID)
		}
	}
}
