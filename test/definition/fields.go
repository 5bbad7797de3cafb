// Package definition compares the entire definition of something with that of its restored copy.
//
// A test that compares chosen fields misses the field that nobody thought of. Here each field counts unless a committed
// list permits its difference and gives a reason, so a new field of another program fails the test until somebody has
// restored it or explained it.
package definition

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"maps"
	"strconv"
	"strings"
)

// Fields is a flattened definition. It has each value by its path, such as server/flavor/ram.
type Fields map[string]string

// AddJSON adds a JSON document below a path. The elements of an array have their indexes as names. A value is in JSON's
// syntax, so that null, "", [] and a missing field all differ.
func (f Fields) AddJSON(path string, document []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return fmt.Errorf("cannot read the definition of %s: %w", path, err)
	}
	f.addValue(path, value)
	return nil
}

// Add adds the JSON encoding of a value below a path.
func (f Fields) Add(path string, value any) error {
	document, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("cannot encode the definition of %s: %w", path, err)
	}
	return f.AddJSON(path, document)
}

func (f Fields) addValue(path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		if len(v) == 0 {
			f[path] = "{}"
		}
		for key, member := range v {
			f.addValue(path+"/"+key, member)
		}
	case []any:
		if len(v) == 0 {
			f[path] = "[]"
		}
		for i, member := range v {
			f.addValue(path+"/"+strconv.Itoa(i), member)
		}
	case string:
		f[path] = strconv.Quote(v)
	case nil:
		f[path] = "null"
	default:
		f[path] = fmt.Sprint(v)
	}
}

// element is an element of an XML document.
type element struct {
	XMLName    xml.Name
	Attributes []xml.Attr `xml:",any,attr"`
	Text       string     `xml:",chardata"`
	Children   []element  `xml:",any"`
}

// AddXML adds an XML document, whose root element takes the path. An attribute is named @NAME. Elements with the same
// name are named disk, disk[1], disk[2], and so on.
func (f Fields) AddXML(path string, document []byte) error {
	var root element
	if err := xml.Unmarshal(document, &root); err != nil {
		return fmt.Errorf("cannot read the definition of %s: %w", path, err)
	}
	f.addElement(path, root)
	return nil
}

func (f Fields) addElement(path string, e element) {
	f[path] = strconv.Quote(strings.TrimSpace(e.Text))
	for _, a := range e.Attributes {
		f[path+"/@"+a.Name.Local] = strconv.Quote(a.Value)
	}
	seen := map[string]int{}
	for _, child := range e.Children {
		name := child.XMLName.Local
		if n := seen[name]; n > 0 {
			name = fmt.Sprintf("%s[%d]", name, n)
		}
		seen[child.XMLName.Local]++
		f.addElement(path+"/"+name, child)
	}
}

// Replace replaces a text in all paths and values. With a placeholder for an ID that a copy cannot keep, the fields
// that refer to that ID are still compared.
func (f Fields) Replace(text, placeholder string) {
	if text == "" {
		return
	}
	old := maps.Clone(f)
	clear(f)
	for path, value := range old {
		f[strings.ReplaceAll(path, text, placeholder)] = strings.ReplaceAll(value, text, placeholder)
	}
}
