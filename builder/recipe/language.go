package recipe

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"
	"go.yaml.in/yaml/v3"
)

//go:embed language.yaml
var languageYAML string

// language is the documentation of the recipe language, as decoded from language.yaml.
type language struct {
	Introduction string // Markdown
	Keys         []key
}

// key documents one key of a recipe.
type key struct {
	Name     string
	Type     string   // object, map, or one of the types that the introduction lists
	List     bool     // the value is a list of Type
	Short    bool     // a string may replace the object
	Pattern  string   // name of the regular expression for the value, see patterns
	Values   []string // allowed values
	Min, Max string   // range of an integer or size
	Required bool
	Default  any    // literal default value
	Derived  string // describes a default that is not a literal
	Doc      string // Markdown
	Example  string // YAML that uses all nested keys; top-level keys only
	Keys     []key  // keys of an object
}

func loadLanguage() (language, error) {
	var l language
	d := yaml.NewDecoder(strings.NewReader(languageYAML))
	d.KnownFields(true)
	if err := d.Decode(&l); err != nil {
		return l, fmt.Errorf("cannot read the definition of the recipe language: %w", err)
	}
	return l, nil
}

// Reference returns the reference page of the recipe language in Markdown. Its links are relative to docs/reference.
func Reference() ([]byte, error) {
	l, err := loadLanguage()
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	b.WriteString(l.Introduction + "\n## Keys\n\n")
	links := make([]string, len(l.Keys))
	for i, k := range l.Keys {
		links[i] = fmt.Sprintf("[`%s`](#%s)", k.Name, strings.ToLower(k.Name))
	}
	b.WriteString(strings.Join(links, ", ") + "\n")
	for _, k := range l.Keys {
		fmt.Fprintf(&b, "\n### %s\n\nType: %s. Default: %s.\n\n%s\n", k.Name, k.typeText(), k.defaultText(), k.Doc)
		if len(k.Keys) > 0 {
			b.WriteString("\n| Key | Type | Default | Description |\n|---|---|---|---|\n")
			writeRows(&b, "", k.Keys)
		}
		fmt.Fprintf(&b, "\n```yaml\n# recipe\n%s```\n", k.Example)
	}
	return b.Bytes(), nil
}

// writeRows writes a table row for each key and for the keys nested in it.
func writeRows(b *bytes.Buffer, prefix string, keys []key) {
	for _, k := range keys {
		name := prefix + k.Name
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", name, k.typeText(), k.defaultText(), k.Doc)
		if k.List {
			name += "[]"
		}
		writeRows(b, name+".", k.Keys)
	}
}

func (k key) typeText() string {
	text := k.Type
	switch {
	case k.Short && k.List:
		return "list of strings or objects"
	case k.Short:
		return "string or object"
	case len(k.Values) > 0:
		text = "`" + strings.Join(k.Values, "`, `") + "`"
	case k.Min != "":
		text = fmt.Sprintf("%s, %s to %s", k.Type, k.Min, k.Max)
	case k.List:
		text += "s"
	}
	if k.List {
		return "list of " + text
	}
	return text
}

func (k key) defaultText() string {
	switch {
	case k.Required:
		return "none (required)"
	case k.Default != nil:
		return fmt.Sprintf("`%v`", k.Default)
	case k.Derived != "":
		return k.Derived
	}
	return "none"
}

// Schema returns a JSON Schema of one recipe file, for editors. It accepts every file that [Loader.Load] accepts, but
// does not check rules that involve several keys. No top-level key is required, because an included file may set it.
func Schema() ([]byte, error) {
	l, err := loadLanguage()
	if err != nil {
		return nil, err
	}
	s := key{Type: "object", Keys: l.Keys}.schema()
	s.Schema = "https://json-schema.org/draft/2020-12/schema"
	s.Title = "Roost recipe"
	s.Required = nil
	include := s.Properties["include"]
	include.Type = ""
	include.Types = []string{"array", "string"}
	text, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("cannot encode the recipe schema: %w", err)
	}
	return append(text, '\n'), nil
}

func (k key) schema() *jsonschema.Schema {
	s := k.valueSchema()
	if k.List {
		s = &jsonschema.Schema{Type: "array", Items: s}
	}
	s.Description = k.Doc
	if k.Derived != "" {
		s.Description += " Default: " + k.Derived + "."
	}
	if k.Default != nil {
		s.Default, _ = json.Marshal(k.Default) // a scalar always encodes
	}
	return s
}

// valueSchema returns the schema of the key's value, or of one element if the value is a list.
func (k key) valueSchema() *jsonschema.Schema {
	// The decoder reads any scalar as a string, so version: 1.0 and mode: 0644 are valid.
	s := &jsonschema.Schema{Types: []string{"string", "number", "boolean"}}
	switch k.Type {
	case "object":
		return k.objectSchema()
	case "map":
		return &jsonschema.Schema{Type: "object", AdditionalProperties: s}
	case "boolean":
		return &jsonschema.Schema{Type: "boolean"}
	case "integer":
		s = &jsonschema.Schema{Type: "integer", Minimum: new(float64), Maximum: new(float64)}
		fmt.Sscan(k.Min+" "+k.Max, s.Minimum, s.Maximum)
	case "size":
		s = &jsonschema.Schema{Type: "string", Pattern: `^[0-9]+[KMGT]iB$`}
	case "mode":
		s = &jsonschema.Schema{Types: []string{"string", "integer"}, Pattern: modePattern.String()}
	case "path":
		s = &jsonschema.Schema{Type: "string", Pattern: "^/"}
	}
	if k.Pattern != "" {
		s.Pattern = patterns()[k.Pattern].String()
	}
	for _, v := range k.Values {
		s.Enum = append(s.Enum, v)
	}
	return s
}

func (k key) objectSchema() *jsonschema.Schema {
	s := &jsonschema.Schema{
		Type:                 "object",
		Properties:           map[string]*jsonschema.Schema{},
		AdditionalProperties: &jsonschema.Schema{Not: &jsonschema.Schema{}},
	}
	if k.Short {
		s.Type = ""
		s.Types = []string{"object", "string"}
	}
	for _, nested := range k.Keys {
		s.Properties[nested.Name] = nested.schema()
		s.PropertyOrder = append(s.PropertyOrder, nested.Name)
		if nested.Required {
			s.Required = append(s.Required, nested.Name)
		}
	}
	return s
}

// patterns returns the regular expressions by the names that language.yaml uses.
func patterns() map[string]*regexp.Regexp {
	return map[string]*regexp.Regexp{
		"account":   accountPattern,
		"digest":    hexDigest,
		"from":      fromPattern,
		"goVersion": goVersionPattern,
		"ids":       userPattern,
		"image":     imagePattern,
		"name":      namePattern,
		"owner":     ownerPattern,
		"package":   packagePattern,
		"ports":     regexp.MustCompile(`^[0-9]+(-[0-9]+)?$`),
		"provision": provisionPattern,
		"suite":     suitePattern,
		"unit":      unitPattern,
	}
}

// CheckFile strictly decodes one recipe file, which may be a fragment. It reads no includes or other files, and skips
// the checks that need the merged recipe. The error is of type [ErrorList].
func CheckFile(name string, text []byte) error {
	var errs ErrorList
	d := &decoder{file: name, errs: &errs}
	if top := d.document(text); top != nil {
		d.read(top, &part{})
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}
