package schema

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// comments holds the parts of declarations that reflection does not expose.
type comments struct {
	text  map[string]string // descriptions by package.Type and package.Type.Field
	enums map[string][]any  // values of the string constants by package.Type
}

// typeKey returns package.Type without type arguments.
func typeKey(t reflect.Type) string {
	name, _, _ := strings.Cut(t.Name(), "[")
	return path.Base(t.PkgPath()) + "." + name
}

func parseComments(sources []fs.FS) (comments, error) {
	c := comments{text: map[string]string{}, enums: map[string][]any{}}
	for _, source := range sources {
		names, err := fs.Glob(source, "*.go")
		if err != nil {
			return c, fmt.Errorf("cannot list sources: %w", err)
		}
		for _, name := range names {
			text, err := fs.ReadFile(source, name)
			if err != nil {
				return c, fmt.Errorf("cannot read source: %w", err)
			}
			const mode = parser.ParseComments | parser.SkipObjectResolution
			file, err := parser.ParseFile(token.NewFileSet(), name, text, mode)
			if err != nil {
				return c, fmt.Errorf("cannot parse source: %w", err)
			}
			c.addFile(file)
		}
	}
	for key, values := range c.enums {
		c.enums[key] = slices.Clip(values) // schemas share them, and callers may append
	}
	return c, nil
}

func (c comments) addFile(file *ast.File) {
	prefix := file.Name.Name + "."
	for _, declaration := range file.Decls {
		group, ok := declaration.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, spec := range group.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				c.addType(prefix+spec.Name.Name, spec, cmp.Or(spec.Doc, spec.Comment, group.Doc))
			case *ast.ValueSpec:
				if name, typed := spec.Type.(*ast.Ident); typed && group.Tok == token.CONST {
					c.addConstants(prefix+name.Name, spec.Values)
				}
			}
		}
	}
}

func (c comments) addType(key string, spec *ast.TypeSpec, doc *ast.CommentGroup) {
	c.text[key] = description(spec.Name.Name, doc.Text())
	structure, ok := spec.Type.(*ast.StructType)
	if !ok {
		return
	}
	for _, field := range structure.Fields.List {
		for _, name := range field.Names {
			c.text[key+"."+name.Name] = description(name.Name, cmp.Or(field.Doc, field.Comment).Text())
		}
	}
}

func (c comments) addConstants(key string, values []ast.Expr) {
	for _, value := range values {
		literal, ok := value.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			continue
		}
		if text, err := strconv.Unquote(literal.Value); err == nil && !slices.Contains(c.enums[key], any(text)) {
			c.enums[key] = append(c.enums[key], text)
		}
	}
}

var docLink = regexp.MustCompile(`(^|[ (])\[((?:[a-z]+\.)?[A-Z][a-z][\w.]*)\]`)

// description turns the first paragraph of the comment on name into text for readers who do not see the Go name:
// "Size is the size in bytes" becomes "The size in bytes."
func description(name, comment string) string {
	paragraph, _, _ := strings.Cut(comment, "\n\n")
	words := strings.Fields(docLink.ReplaceAllString(paragraph, "$1$2"))
	if len(words) > 2 && words[0] == name {
		switch {
		case words[1] == "is" || words[1] == "are":
			words = words[2:]
		case strings.HasSuffix(words[1], "s") && words[1] != "as" && words[1] != "address": // a verb
			words = words[1:]
		}
	}
	if len(words) == 0 {
		return ""
	}
	text := []rune(strings.Join(words, " "))
	if !strings.ContainsAny(words[0], "/=") { // a URL or a path keeps its case
		text[0] = unicode.ToUpper(text[0])
	}
	return strings.TrimSuffix(string(text), ".") + "."
}
