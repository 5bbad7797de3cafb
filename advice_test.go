package main

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestAdvice checks the verbs and flags of the commands that errors, hints, help texts, pages and alarms mention.
func TestAdvice(t *testing.T) {
	root := commands(io.Discard)
	found := map[string]string{} // a file for each command
	err := filepath.WalkDir(".", func(name string, entry fs.DirEntry, err error) error {
		skipped := []string{".git", "docs", "out", "test", "testdata"}
		if err != nil || entry.IsDir() && slices.Contains(skipped, entry.Name()) {
			return cmp.Or(err, fs.SkipDir)
		}
		texts, err := textsOf(name)
		for _, text := range texts {
			for _, command := range mentionsIn(text, root) {
				found[command] = name
			}
		}
		return err
	})
	if err != nil || len(found) < 500 {
		t.Fatalf("found %d commands: %v", len(found), err)
	}
	for command, name := range found {
		if err := checkMention(command); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMentions(t *testing.T) {
	const text = "roost uses it; roost host lock %s --wait%s, or roost host list or roost audit. --x; run roost hots"
	want := []string{"roost host lock X --wait X", "roost host list", "roost audit", "roost hots"}
	if got := mentionsIn(text, commands(io.Discard)); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// textsOf returns the strings of a Go file, or the content of a template or YAML file.
func textsOf(name string) (texts []string, err error) {
	if ext := filepath.Ext(name); ext == ".html" || ext == ".yaml" || ext == ".txt" {
		text, err := os.ReadFile(name)
		return []string{string(text)}, err
	} else if ext != ".go" || strings.HasSuffix(name, "_test.go") {
		return nil, nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for n := range ast.Preorder(file) {
		if e, ok := n.(ast.Expr); ok && strings.Contains(concatenation(e), "roost ") {
			texts = append(texts, concatenation(e))
		}
	}
	return texts, nil
}

// concatenation returns the value of a sum of strings, with X for each operand that is not a literal.
func concatenation(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		return concatenation(e.X) + concatenation(e.Y)
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	}
	return "X"
}

var (
	mention    = regexp.MustCompile(`(^|[\s(>"']|(?i:run|see) )roost [a-z]`)
	formatVerb = regexp.MustCompile(`%(\[\d\])?[a-z]`)
	// A command ends with its clause, its line or its markup.
	mentionEnd = regexp.MustCompile(`[;,.:]( |$)|[\n)<"'|]|  | (or|and|then|roost) `)
	// prose matches sentences in which other words than a verb follow a command that has verbs.
	prose = regexp.MustCompile(`^roost (on|alarm on|alarm sends|site config are) `)
)

// mentionsIn returns the roost commands in a text, each with the remaining words of its clause. An unknown word
// after "roost" is prose, unless "run" or "see" precedes it.
func mentionsIn(text string, root *cobra.Command) (found []string) {
	text = strings.ReplaceAll(formatVerb.ReplaceAllString(text, " X"), "  X", " X")
	for _, at := range mention.FindAllStringIndex(text, -1) {
		command := mentionEnd.Split(text[at[1]-len("roost x"):], 2)[0]
		c, _, _ := root.Find(strings.Fields(command)[1:]) // checkMention reports an error
		advised := at[1]-at[0] > len(" roost x")
		if (advised || c != root) && !prose.MatchString(command) {
			found = append(found, command)
		}
	}
	return found
}
