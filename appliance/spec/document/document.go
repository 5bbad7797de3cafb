// Package document reads what people write for a site, in YAML or JSON: the site file, and the configurations of the
// site and of its hosts. What is wrong in it is told with its line. It writes them as YAML, too.
//
// Names and serial numbers of digits need no quotes: a field that holds text takes what is written.
package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Read reads a document into a structure whose fields have names in JSON. Unknown fields are errors: what is misspelt
// must not pass as absent.
func Read(text []byte, out any) error {
	if line := notUTF8(text); line > 0 {
		return fmt.Errorf("line %d is not UTF-8; save the file as UTF-8", line)
	}
	var tree any
	if err := yaml.Unmarshal(text, &tree); err != nil { // also for aliases that hold themselves
		return explain(err)
	}
	if tree == nil {
		return errors.New("there is nothing in it")
	}
	var written yaml.Node
	if err := yaml.Unmarshal(text, &written); err != nil {
		return explain(err)
	}
	if err := fit(&written, "the document", reflect.TypeOf(out)); err != nil {
		return err
	}
	if err := written.Decode(&tree); err != nil {
		return explain(err)
	}
	b, err := json.Marshal(tree)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(b))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(out); err != nil {
		return errors.New(strings.TrimPrefix(err.Error(), "json: "))
	}
	return nil
}

// Write writes a value as YAML, with the names that it has in JSON.
func Write(w io.Writer, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var node yaml.Node
	if err := yaml.Unmarshal(b, &node); err != nil {
		return err
	}
	plainStyle(&node)
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	return enc.Encode(&node)
}

func plainStyle(n *yaml.Node) {
	n.Style &^= yaml.FlowStyle | yaml.DoubleQuotedStyle
	for _, c := range n.Content {
		plainStyle(c)
	}
}

// explain says what to look for where the parser says only what it could not do.
func explain(err error) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if strings.Contains(text, "cannot start any token") || strings.Contains(text, "mapping values are not allowed") {
		text += "; look there for a tab, a no-break space, a Markdown fence, or a quote or bracket that is open"
	}
	return errors.New(text)
}

// notUTF8 returns the first line that is not UTF-8; 0 when all are. UTF-16 with its mark is YAML as well.
func notUTF8(text []byte) int {
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return 0
	}
	for i, line := range bytes.Split(text, []byte("\n")) {
		if !utf8.Valid(line) {
			return i + 1
		}
	}
	return 0
}
