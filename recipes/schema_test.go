package recipes_test

import (
	"encoding/json"
	"io/fs"
	"path"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"
	"go.yaml.in/yaml/v3"

	"roost/builder/recipe"
	"roost/recipes"
)

// TestSchema validates every shipped recipe and part, and the examples of the reference, against the JSON Schema.
func TestSchema(t *testing.T) {
	validate := validator(t)
	err := fs.WalkDir(recipes.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".yaml" || name == "ids.yaml" {
			return err
		}
		text, err := fs.ReadFile(recipes.FS(), name)
		if err := validate(string(text)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	page, err := recipe.Reference()
	if err != nil {
		t.Fatal(err)
	}
	for _, rest := range strings.Split(string(page), "```yaml\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		if err := validate(block); err != nil {
			t.Errorf("%s: %v", block, err)
		}
	}
	for _, invalid := range []string{
		"pakages: [vim]", "packages: vim", "name: Edge", "kernel: {flavour: rt}", "update: {tries: 10}",
		"slot: {root: 8G}", "files: [{content: x}]", "units: {enable: [ssh]}",
	} {
		if validate(invalid) == nil {
			t.Errorf("the schema accepts %s", invalid)
		}
	}
}

func validator(t *testing.T) func(text string) error {
	t.Helper()
	text, err := recipe.Schema()
	if err != nil {
		t.Fatal(err)
	}
	var schema jsonschema.Schema
	if err := json.Unmarshal(text, &schema); err != nil {
		t.Fatal(err)
	}
	resolved, err := schema.Resolve(&jsonschema.ResolveOptions{ValidateDefaults: true})
	if err != nil {
		t.Fatal(err)
	}
	return func(text string) error {
		var value any
		if err := yaml.Unmarshal([]byte(text), &value); err != nil {
			t.Fatal(err)
		}
		// The YAML library decodes dates as time.Time, but an editor sees strings.
		encoded, err := json.Marshal(value)
		if err == nil {
			err = json.Unmarshal(encoded, &value)
		}
		if err != nil {
			t.Fatal(err)
		}
		return resolved.Validate(value)
	}
}
