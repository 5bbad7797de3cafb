package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

const (
	packedAssignment = "several assignments in one statement; give each its own"
	effectInHeader   = "an effect in the header of an if or switch; move it to the line before"
	joinedSteps      = "this step also runs after the previous one has failed; check each error by itself"
)

// TestStatements checks that each statement has one effect, and that a scenario stops at its first failure.
func TestStatements(t *testing.T) {
	for _, s := range sources(t) {
		isScenario := strings.HasPrefix(s.pkg+"/", "test/e2e/")
		findPacked(s.file, func(n ast.Node, problem string) {
			if problem != joinedSteps || isScenario {
				t.Errorf("%s:%d: %s", s.path, s.set.Position(n.Pos()).Line, problem)
			}
		})
	}
}

func TestFindPacked(t *testing.T) {
	for code, want := range map[string]string{
		"a, b = x, y":                     packedAssignment,
		"a, b := x, y":                    packedAssignment,
		"switch { case ok: a, b = x, y }": packedAssignment,
		"a, b = f()":                      "",
		"s[i], s[j] = s[j], s[i]":         "",
		"for i, j := 0, n; i < j; i, j = i+1, j-1 {}":                   "",
		"if got, want := f(), 3; got != want {}":                        "",
		"if err := f(); err != nil {}":                                  "",
		"if _, err = f(); err != nil {}":                                "",
		"if m.value, err = f(); err != nil {}":                          effectInHeader,
		"if n++; n > 3 {}":                                              effectInHeader,
		"if a {} else if f(); b {}":                                     effectInHeader,
		"switch x = f(); {}":                                            effectInHeader,
		"_ = errors.Join(s.first(ctx), s.second(ctx))":                  joinedSteps,
		"_ = cmp.Or(err, s.second(ctx))":                                joinedSteps,
		"_ = errors.Join(s.first(ctx), f.Close())":                      "",
		"_ = errors.Join(err, s.printLogs(context.WithoutCancel(ctx)))": "",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() { "+code+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		findPacked(file, func(_ ast.Node, problem string) { got += problem })
		if got != want {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}
}

// findPacked reports the statements of a file that have several effects.
func findPacked(file *ast.File, report func(n ast.Node, problem string)) {
	checkList := func(list []ast.Stmt) {
		for _, s := range list {
			if a, ok := s.(*ast.AssignStmt); ok && len(a.Rhs) > 1 && !isSwap(a) {
				report(s, packedAssignment)
			}
		}
	}
	checkHeader := func(init ast.Stmt) {
		if init != nil && !staysInHeader(init) {
			report(init, effectInHeader)
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BlockStmt:
			checkList(n.List)
		case *ast.CaseClause:
			checkList(n.Body)
		case *ast.CommClause:
			checkList(n.Body)
		case *ast.IfStmt:
			checkHeader(n.Init)
		case *ast.SwitchStmt:
			checkHeader(n.Init)
		case *ast.CallExpr:
			if joinsSteps(n) {
				report(n, joinedSteps)
			}
		}
		return true
	})
}

func isSwap(a *ast.AssignStmt) bool {
	return a.Tok == token.ASSIGN && slices.Equal(sortedTexts(a.Lhs), sortedTexts(a.Rhs))
}

func sortedTexts(list []ast.Expr) (texts []string) {
	for _, e := range list {
		texts = append(texts, types.ExprString(e))
	}
	slices.Sort(texts)
	return texts
}

// staysInHeader reports whether a statement only declares variables, or sets nothing but err.
func staysInHeader(s ast.Stmt) bool {
	a, ok := s.(*ast.AssignStmt)
	if !ok {
		return false
	}
	isEffect := func(target string) bool { return target != "_" && target != "err" }
	return a.Tok == token.DEFINE || !slices.ContainsFunc(sortedTexts(a.Lhs), isEffect)
}

// joinsSteps reports whether a call combines an error with that of a later step, which is a call that takes ctx. A
// cleanup or a diagnosis must run after a failure, and takes context.WithoutCancel(ctx).
func joinsSteps(call *ast.CallExpr) bool {
	name := types.ExprString(call.Fun)
	if name != "errors.Join" && name != "cmp.Or" || len(call.Args) < 2 {
		return false
	}
	return slices.ContainsFunc(call.Args[1:], func(argument ast.Expr) bool {
		step, ok := argument.(*ast.CallExpr)
		return ok && len(step.Args) > 0 && types.ExprString(step.Args[0]) == "ctx"
	})
}
