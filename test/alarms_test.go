package test

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"roost/appliance/api/catalogue"
	"roost/test/scenario"
)

// raisedInScenario lists the kinds that no package test can raise, each with the scenario that has to.
var raisedInScenario = map[string]string{
	"slot-damaged": "kernel-faults", // needs dm-verity
}

// TestAlarmsAreRaised runs after the tests of all packages. They must have seen the product raise every kind of the
// catalogue that is not planned, and none that is.
func TestAlarmsAreRaised(t *testing.T) {
	scenario.Require(t, "alarms")
	seen := scenario.SawAlarms(t)
	for kind, name := range raisedInScenario {
		record, err := os.ReadFile("records/" + name + ".json")
		if !bytes.Contains(record, []byte(`"result": "passed"`)) {
			t.Errorf("%s is left to the scenario %s, which has no passing record: %v", kind, name, err)
		}
	}
	for _, k := range catalogue.All() {
		switch raised := slices.Contains(seen, k.ID); {
		case k.Planned && raised:
			t.Errorf("%s is planned, but a test saw it raised", k.ID)
		case !k.Planned && !raised && raisedInScenario[k.ID] == "":
			t.Errorf("no test saw %s raised; cause it in a test, and pass the result to scenario.SawAlarm", k.ID)
		}
	}
}

// TestAlarmsAreInTheCode checks that the code names every kind of the catalogue, except those that are planned.
func TestAlarmsAreInTheCode(t *testing.T) {
	named := map[string]bool{}
	for _, s := range sources(t) {
		if s.test || !strings.HasPrefix(s.pkg, "appliance") || s.pkg == "appliance/api/catalogue" {
			continue
		}
		for n := range ast.Preorder(s.file) {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				text, err := strconv.Unquote(literal.Value)
				if err != nil {
					t.Fatal(err)
				}
				named[text] = true
			}
		}
	}
	for _, k := range catalogue.All() {
		switch {
		case k.Planned && named[k.ID]:
			t.Errorf("%s is planned, but the code has it", k.ID)
		case !k.Planned && !named[k.ID]:
			t.Errorf("%s is raised by nothing; say planned: true, or raise it", k.ID)
		}
	}
}

// TestSawAlarmGetsOutput checks that no test passes a literal or a constant to scenario.SawAlarm. It accepts only the
// field Kind of a variable, which also excludes a loop over literals.
func TestSawAlarmGetsOutput(t *testing.T) {
	for _, s := range sources(t) {
		for n := range ast.Preorder(s.file) {
			call, ok := n.(*ast.CallExpr)
			if !ok || len(call.Args) != 2 {
				continue
			}
			if f, ok := call.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "SawAlarm" && !isKindField(call.Args[1]) {
				t.Errorf("%s:%d: SawAlarm must get the field Kind of a condition or alarm that the product returned",
					s.path, s.set.Position(call.Pos()).Line)
			}
		}
	}
}

func isKindField(e ast.Expr) bool {
	field, ok := e.(*ast.SelectorExpr)
	if !ok || field.Sel.Name != "Kind" {
		return false
	}
	for n := range ast.Preorder(field.X) {
		if _, ok := n.(*ast.CompositeLit); ok {
			return false
		}
	}
	return true
}

func TestIsKindField(t *testing.T) {
	for text, want := range map[string]bool{
		`c.Kind`: true, `alarms[0].Kind`: true,
		`"disk-slow"`: false, `kind`: false, `fault.DiskSlow`: false, `api.Condition{Kind: "disk-slow"}.Kind`: false,
	} {
		e, err := parser.ParseExpr(text)
		if err != nil || isKindField(e) != want {
			t.Errorf("%s: want %v; %v", text, want, err)
		}
	}
}
