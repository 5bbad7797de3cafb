package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// sentenceReader is the one file that may match Roost's own sentences: those of the previous release.
const sentenceReader = "appliance/api/release04.go"

// foreignTexts lists the functions that match the text of another program or a library, which has no type or code for
// the case.
var foreignTexts = map[string]string{
	"bmc.entryText":                 "a BMC's log",
	"bmc.login":                     "the IPMI library",
	"client.IsBusy":                 "the ceph command",
	"container.check":               "containers/image",
	"container.open":                "the registry library",
	"control.Open":                  "etcd, whose fatal errors are log lines",
	"depot.loginError":              "the registry library",
	"depot.prepare":                 "the registry library",
	"document.syntaxError":          "the YAML parser",
	"firewall.listTable":            "nft",
	"firewall.load":                 "nft",
	"health.addHealthChecks":        "Ceph's health checks",
	"health.withoutUpgradeWarnings": "Ceph's health checks",
	"hypervisor.cordon":             "nova's reason for a disabled service, the only place for a mark of Roost",
	"journal.matches":               "the journal, in which an operator searches",
	"kubernetes.podFailure":         "Kubernetes",
	"notify.submitEach":             "the mail library",
	"program.explain":               "the go command",
	"release.verifySignature":       "the type of cosign's payload",
	"rest.jsonErrorCode":            "package json",
	"store.fatalHandler":            "etcd, whose fatal errors are log lines",
	"store.isOfNewDatabase":         "etcd",
	"tftp.read":                     "the TFTP library",
	"vm.endRevert":                  "nova's reason for a lock, the only place for a mark of Roost",
	"vm.explanation":                "OpenStack",
	"volume.isDamage":               "mount",
	"yamlerror.Locate":              "the YAML parser",
}

// ownTexts lists the functions that read a sentence of Roost only to format it for people.
var ownTexts = map[string]string{
	"command.auditText":        "it omits the name of a host that another column shows",
	"command.checkResult":      "it omits an error that only repeats the cancellation",
	"command.explainRefusal":   "it shows the hub's problem instead of the JSON that a registry's client quotes",
	"command.installationStep": "it omits a state that the reason repeats",
	"document.Locate":          "it adds the line of the setting that an error names",
	"host.findingOf":           "it replaces the advice to run the command that the reader has just run",
	"software.stageError":      "it replaces the verb of a check that updates share",
	"vm.cannot":                "it adds the verb if that is missing",
}

// TestNoSentenceIsMatched requires that programs decide by a type or a code, and not by the words of a message.
func TestNoSentenceIsMatched(t *testing.T) {
	files := productSources(t)
	constants := sentenceConstants(files)
	unused := maps.Clone(foreignTexts)
	maps.Copy(unused, ownTexts)
	for _, s := range files {
		if s.path == sentenceReader {
			continue
		}
		for _, m := range sentenceMatches(s, constants) {
			name := path.Base(s.pkg) + "." + m.function
			delete(unused, name)
			if foreignTexts[name] == "" && ownTexts[name] == "" {
				t.Errorf("%s:%d: %s decides by the words of a message; use a typed error or an api.Code",
					s.path, s.set.Position(m.at).Line, name)
			}
		}
	}
	for name := range unused {
		t.Errorf("%s matches no text: remove the entry", name)
	}
}

func TestSentenceCheck(t *testing.T) {
	for body, want := range map[string]int{
		`_ = strings.Contains(err.Error(), "no such route")`:         1,
		`_ = strings.HasPrefix(u.Reason, prefix)`:                    1,
		`_, _, _ = strings.Cut(cmp.Or(h.ConfigError, other), ": ")`:  1,
		`_ = strings.Contains(strings.ToLower(p.Detail), "refused")`: 1,
		`_ = strings.Contains(text, ErrStarted.Error())`:             1,
		`why := h.Reason; _ = strings.HasSuffix(why, "?")`:           1,
		`_ = pattern.MatchString(status.Message)`:                    1,
		`_ = job.Error == "it was canceled"`:                         1,
		`_ = canceled != job.Error`:                                  1,
		`_ = job.Step == a.canceled`:                                 1,
		`_ = job.Error == errCanceled.Error()`:                       1,
		`switch u.Reason { case "", canceled: }`:                     1,
		`_ = change != canceled`:                                     1,
		`switch d.stays { case a.canceled: }`:                        1,
		`_ = bytes.Contains(output, []byte(canceled))`:               1,
		`_ = first == "name "+entity`:                                1,
		`_ = action == actionVerify`:                                 0,
		`_ = u.Reason == ""`:                                         0,
		`_ = u.Reason != previous.Reason`:                            0,
		`_ = err.Error() != logged`:                                  0,
		`_ = c.Step == "health"`:                                     0,
		`_ = strings.TrimPrefix(p.Detail, "cannot ")`:                0,
		`_ = strings.Contains(h.Name, "a b")`:                        0,
	} {
		s := source{pkg: "x/a", set: token.NewFileSet()}
		text := "package a\nconst canceled = \"the job was canceled\"\n" +
			"const actionVerify = \"verify backups of data\"\nfunc f() {" + body + "}"
		var err error
		s.file, err = parser.ParseFile(s.set, "a.go", text, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := sentenceMatches(s, sentenceConstants([]source{s})); len(got) != want {
			t.Errorf("%s: %d findings, want %d", body, len(got), want)
		}
	}
}

// TestFrozenSentences requires that the words which the programs of release 0.4 match are still written, in a string
// that has the comment "frozen:" on its line or on the one before.
func TestFrozenSentences(t *testing.T) {
	var frozen []string
	for _, s := range productSources(t) {
		frozen = append(frozen, frozenStrings(s)...)
	}
	for _, words := range []string{
		`^cannot %s %s: no such route`,
		`^cannot read request: %s$`,
		`^cannot use the machine: it needs the code on its screen$`,
		`it was retired`,
		`^the site has too many open calls$`,
		`^no report since $`,
		`^rejoining the site$`,
		`^ failed: $`,
		`^the control plane runs for %s`,
		`^%s has not started yet$`,
		`^configuration %d made .* was rolled back$`,
		`^configuration %d was rolled back`,
		`the host keeps its previous network`,
		`^the site has lost .* backup restore --all`,
		`^pods with local volumes`,
		`^virtual machines $`,
		`^roost: $`,
		`^release %s`,
		`^aborted by $`,
		` --despite $`,
		` --now `,
		`^fencing by lease is turned off$`,
		`^cannot use the watchdog`,
		`^ \(epoch %d\)$`,
		`^name $`,
		`^name %s, personality `,
		`^paused by $`,
		`^its update makes no progress$`,
		`^it no longer matches the selector$`,
		`^it was canceled$`,
		`^opening the target$`,
		`^the transfer was interrupted$`,
		`^its VM or pod has started during the backup$`,
	} {
		if !slices.ContainsFunc(frozen, regexp.MustCompile(words).MatchString) {
			t.Errorf("no frozen string matches %q, which release 0.4 depends on", words)
		}
	}
}

// TestCodesAreInSchema requires that a field of the API lists each code in its tag enum, from which the OpenAPI schema
// derives.
func TestCodesAreInSchema(t *testing.T) {
	var codes, listed []string
	for _, s := range productSources(t) {
		if s.pkg != "appliance/api" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.ValueSpec:
				if n.Type != nil && types.ExprString(n.Type) == "Code" && len(n.Values) == 1 {
					code, _ := stringValue(n.Values[0])
					codes = append(codes, code)
				}
			case *ast.Field:
				if types.ExprString(n.Type) == "Code" && n.Tag != nil {
					tag, _ := stringValue(n.Tag)
					listed = append(listed, strings.Split(reflect.StructTag(tag).Get("enum"), ",")...)
				}
			}
			return true
		})
	}
	for _, code := range codes {
		if !slices.Contains(listed, code) {
			t.Errorf("no field lists the code %q", code)
		}
	}
	for _, code := range listed {
		if code != "" && !slices.Contains(codes, code) {
			t.Errorf("the code %q has no constant", code)
		}
	}
}

// productSources returns the files that are neither tests nor their tools.
func productSources(t *testing.T) []source {
	return slices.DeleteFunc(slices.Clone(sources(t)), func(s source) bool {
		return s.test || strings.HasPrefix(s.path, "test/") || strings.HasSuffix(s.pkg, "test")
	})
}

// frozenStrings returns the strings of a file that have the comment "frozen:" on their line or on the one before.
func frozenStrings(s source) (list []string) {
	marked := map[int]bool{}
	for _, group := range s.file.Comments {
		if strings.Contains(group.Text(), "frozen:") {
			marked[s.set.Position(group.End()).Line] = true
		}
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		if text, ok := stringValue(n); ok {
			if line := s.set.Position(n.Pos()).Line; marked[line] || marked[line-1] {
				list = append(list, text)
			}
		}
		return true
	})
	return list
}

func stringValue(n ast.Node) (string, bool) {
	literal, ok := n.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return "", false
	}
	text, err := strconv.Unquote(literal.Value)
	return text, err == nil
}

// hasWords reports whether a node is a string of more than one word.
func hasWords(n ast.Node) bool {
	text, _ := stringValue(n)
	return strings.Contains(text, " ")
}

// sentenceConstants returns the constants that are strings of several words, as PACKAGE.NAME. The value reports whether
// one is a message wherever it is used: a clause that is neither the value of an enumeration nor the name of an action.
func sentenceConstants(files []source) map[string]bool {
	found := map[string]bool{}
	for _, s := range files {
		ast.Inspect(s.file, func(n ast.Node) bool {
			declaration, ok := n.(*ast.GenDecl)
			if !ok || declaration.Tok != token.CONST {
				return true
			}
			for _, spec := range declaration.Specs {
				constants := spec.(*ast.ValueSpec)
				for i, value := range constants.Values {
					if hasWords(value) {
						name := constants.Names[i].Name
						text, _ := stringValue(value)
						isName := constants.Type != nil || strings.HasPrefix(strings.ToLower(name), "action")
						isLocal := !slices.Contains(s.file.Decls, ast.Decl(declaration)) // variables may have its name
						found[path.Base(s.pkg)+"."+name] = !isName && !isLocal && clause.MatchString(text)
					}
				}
			}
			return false
		})
	}
	return found
}

var (
	messageField = regexp.MustCompile(
		`^(\w*(Reason|Detail|Message|Error|Problem|Blocker)|Hint|Step|Note|Refusal|Unarmed)$`)
	// The functions of package strings that search, and the methods of a regular expression. Trimming is no decision.
	searchFunction = regexp.MustCompile(`^(Contains|Has(Prefix|Suffix)|Cut\w*|(Last)?Index|EqualFold|Replace)$`)
	searchMethod   = regexp.MustCompile(`^(MatchString|FindString\w*|FindAllString\w*)$`)
	clause         = regexp.MustCompile(`^[a-z]+( [\w,'-]+){3,}$`)
	leadingWords   = regexp.MustCompile(`^([a-z]+ )+$`)
	sentinelName   = regexp.MustCompile(`^[Ee]rr[A-Z]`)
)

// sentenceMatch is a place where a function searches a message, or compares it with a sentence.
type sentenceMatch struct {
	function string
	at       token.Pos
}

func sentenceMatches(s source, constants map[string]bool) (list []sentenceMatch) {
	for _, d := range s.file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok {
			continue
		}
		scope := messageScope{pkg: path.Base(s.pkg), constants: constants, variables: map[string]bool{}}
		ast.Inspect(f, func(n ast.Node) bool {
			if assignment, ok := n.(*ast.AssignStmt); ok {
				scope.assign(assignment)
			}
			if scope.matches(n) {
				list = append(list, sentenceMatch{f.Name.Name, n.Pos()})
			}
			return true
		})
	}
	return list
}

// messageScope recognizes the messages and the sentences in one function.
type messageScope struct {
	pkg       string
	constants map[string]bool // see [sentenceConstants]
	variables map[string]bool // those that have been assigned a message
}

func (m messageScope) assign(a *ast.AssignStmt) {
	for i, value := range a.Rhs {
		if name, ok := a.Lhs[i].(*ast.Ident); ok && m.isMessage(value) {
			m.variables[name.Name] = true
		}
	}
}

func (m messageScope) matches(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		pkg, name := selected(n.Fun)
		if (pkg == "strings" || pkg == "bytes") && searchFunction.MatchString(name) {
			return slices.ContainsFunc(n.Args, m.isMessage) || slices.ContainsFunc(n.Args, m.isSentenceConstant)
		}
		return searchMethod.MatchString(name) && slices.ContainsFunc(n.Args, m.isMessage)
	case *ast.BinaryExpr:
		compares := n.Op == token.EQL || n.Op == token.NEQ
		return compares && (m.comparesSentence(n.X, n.Y) || m.comparesSentence(n.Y, n.X))
	case *ast.SwitchStmt:
		return slices.ContainsFunc(n.Body.List, func(branch ast.Stmt) bool {
			return slices.ContainsFunc(branch.(*ast.CaseClause).List, func(e ast.Expr) bool {
				return m.comparesSentence(n.Tag, e)
			})
		})
	}
	return false
}

// comparesSentence reports whether a comparison is of a message with a sentence, or of any value with the constant of a
// sentence or with words that a variable completes.
func (m messageScope) comparesSentence(value, with ast.Expr) bool {
	if sum, ok := with.(*ast.BinaryExpr); ok {
		if text, _ := stringValue(sum.X); leadingWords.MatchString(text) {
			return true
		}
	}
	return m.isSentenceConstant(with) || m.isMessage(value) && m.isSentence(with)
}

// isSentenceConstant reports whether an expression is the constant of a clause, or its conversion to bytes.
func (m messageScope) isSentenceConstant(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return m.constants[m.pkg+"."+e.Name]
	case *ast.SelectorExpr:
		pkg, name := selected(e)
		return m.constants[pkg+"."+name]
	case *ast.CallExpr:
		_, converts := e.Fun.(*ast.ArrayType)
		return converts && m.isSentenceConstant(e.Args[0])
	}
	return false
}

// isMessage reports whether an expression is the text of an error or a field for people.
func (m messageScope) isMessage(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return m.variables[e.Name]
	case *ast.SelectorExpr:
		return messageField.MatchString(e.Sel.Name)
	case *ast.CallExpr:
		pkg, name := selected(e.Fun)
		if pkg == "cmp" && name == "Or" || pkg == "strings" && (name == "ToLower" || strings.HasPrefix(name, "Trim")) {
			return slices.ContainsFunc(e.Args, m.isMessage)
		}
		return name == "Error" && len(e.Args) == 0
	}
	return false
}

// isSentence reports whether an expression is a fixed text of several words.
func (m messageScope) isSentence(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		_, isConstant := m.constants[m.pkg+"."+e.Name]
		return isConstant
	case *ast.SelectorExpr:
		pkg, name := selected(e)
		_, isConstant := m.constants[pkg+"."+name]
		return isConstant || sentinelName.MatchString(pkg)
	case *ast.BinaryExpr:
		return m.isSentence(e.X) || m.isSentence(e.Y)
	case *ast.CallExpr:
		receiver, name := selected(e.Fun)
		return name == "Error" && sentinelName.MatchString(receiver)
	}
	return hasWords(e)
}

// selected returns the last two names of a selector, such as Reason and String for u.Reason.String.
func selected(e ast.Expr) (from, name string) {
	selector, ok := e.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	switch x := selector.X.(type) {
	case *ast.Ident:
		from = x.Name
	case *ast.SelectorExpr:
		from = x.Sel.Name
	}
	return from, selector.Sel.Name
}
