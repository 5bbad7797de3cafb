package recipe

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"roost/images"
)

func mustLanguage(t *testing.T) language {
	t.Helper()
	l, err := loadLanguage()
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestLanguageMatchesDecoder gives the decoder an invalid value for each key. Its error lists the keys, values or range
// that it accepts, and these must be the documented ones.
func TestLanguageMatchesDecoder(t *testing.T) {
	var check func(k key, template string)
	check = func(k key, template string) {
		if k.List {
			template = fmt.Sprintf(template, "[%s]")
		}
		oneOf := func(names []string) string {
			return "use one of: " + strings.Join(slices.Sorted(slices.Values(names)), ", ") + "\n"
		}
		var value, want string
		switch {
		case k.Type == "object":
			var names []string
			for _, nested := range k.Keys {
				names = append(names, nested.Name)
				check(nested, fmt.Sprintf(template, "{"+nested.Name+": %s}"))
			}
			value = "{zzzzzzzzzzzz: 1}"
			want = oneOf(names)
		case len(k.Values) > 0:
			value = "zzzzzzzzzzzz"
			want = oneOf(k.Values)
		case k.Type == "integer":
			value = "-1"
			want = "from " + k.Min + " to " + k.Max + "\n"
		case k.Type == "size":
			value = "0MiB"
			want = "from " + k.Min + " to " + k.Max + "\n"
		default:
			return
		}
		text := fmt.Sprintf(template, value)
		if got := fmt.Sprintln(CheckFile("recipe.yaml", []byte(text))); !strings.Contains(got, want) {
			t.Errorf("%s: got %swant %s", text, got, want)
		}
	}
	check(key{Type: "object", Keys: mustLanguage(t).Keys}, "%s")
}

// TestExamples checks that the examples use every key, and that together they are a valid recipe.
func TestExamples(t *testing.T) {
	var check func(k key, values []any)
	check = func(k key, values []any) {
		if len(values) == 0 || k.Doc == "" {
			t.Errorf("key %s has no example or no description", k.Name)
		}
		for _, nested := range k.Keys {
			check(nested, valuesOf(nested.Name, values))
		}
	}
	all := ""
	for _, k := range mustLanguage(t).Keys {
		var example any
		if err := yaml.Unmarshal([]byte(k.Example), &example); err != nil {
			t.Fatal(err)
		}
		check(k, valuesOf(k.Name, []any{example}))
		if k.Name != "include" && k.Name != "optionalIncludes" { // this test has no shipped parts
			all += k.Example
		}
	}
	r := load(t, map[string]string{
		"recipe.yaml":          all,
		"files/roost/a":        "A",
		"files/roost/bin/b.sh": "B",
		"keys/vendor.pub":      "K",
		"keys/vendor.asc":      "K",
		"debs/agent.deb":       "D",
	})
	if len(r.Archives) != 2 || len(r.Packages) != 3 || string(r.Archives[0].SignedBy) != "K" {
		t.Errorf("archives %+v, packages %+v", r.Archives, r.Packages)
	}
	if r.Name != "edge" || len(r.Programs) != 4 || len(r.Containers) != 4 || len(r.Files) != 8 ||
		r.Slot.Root != 8*GiB || r.Kernel.Flavour != "standard" {
		t.Errorf("decoded as %+v", r)
	}
}

// valuesOf returns the values of a key in decoded objects and lists of objects.
func valuesOf(name string, in []any) (values []any) {
	for _, v := range in {
		switch v := v.(type) {
		case []any:
			values = append(values, valuesOf(name, v)...)
		case map[string]any:
			if value, ok := v[name]; ok {
				values = append(values, value)
			}
		}
	}
	return values
}

func TestReference(t *testing.T) {
	page, err := Reference()
	if err != nil {
		t.Fatal(err)
	}
	wants := []string{"\n### update\n", "| `tries` | integer, 1 to 9 | `2` |", "| `suites[].name` | string |"}
	for _, name := range images.TemplateNames() {
		wants = append(wants, "`{{"+name+"}}`")
	}
	for _, want := range wants {
		if !strings.Contains(string(page), want) {
			t.Errorf("the reference does not contain %q", want)
		}
	}
	for _, rest := range strings.Split(string(page), "```yaml\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		if err := CheckFile("example", []byte(block)); err != nil {
			t.Errorf("%s: %v", block, err)
		}
	}
}
