// Package tree reads the directory that configures the sites of a fleet.
//
//	fleet.yaml        every site
//	groups/NAME.yaml  the sites of a group
//	sites/NAME.yaml   one site
//
// Each file is a part of a site configuration, and is merged over the one before it (RFC 7386). The result owns the
// fields that it names; null removes a setting from the site.
//
// Rejected: templates and variables. What differs between sites is in their own files.
package tree

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/appliance/spec/patch"
	"roost/images/userfile"
)

// Tree holds the files of a directory by their paths.
type Tree map[string]file

type file struct {
	fields patch.Object
	bare   map[string]int // lines of the keys without a value, by their dotted paths
}

var (
	used = regexp.MustCompile(`^(fleet|(groups|sites)/[^/]+)\.yaml$`)
	// Other YAML files, names without a suffix, and links to directories, which are not followed.
	misplaced = regexp.MustCompile(`(?i:\.ya?ml)$|^(groups|sites)(/[a-z0-9-]+)?$`)
)

// Read reads a directory, and checks the names and types of all fields. It refuses a file that seems to be meant for
// it but would have no effect, and ignores hidden ones.
func Read(dir fs.FS) (Tree, error) {
	t := Tree{}
	var errs []error
	err := fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name != "." && strings.HasPrefix(entry.Name(), "."):
			if entry.IsDir() {
				return fs.SkipDir
			}
		case entry.IsDir():
		case used.MatchString(name):
			t[name], err = readFile(dir, name)
		case misplaced.MatchString(name):
			err = errors.New("want fleet.yaml, groups/NAME.yaml or sites/NAME.yaml")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("cannot use %s: %w", name, err))
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("cannot read the directory: %w", err)
	}
	if len(t) == 0 && len(errs) == 0 {
		return nil, errors.New("cannot use the directory: it has none of fleet.yaml, groups/NAME.yaml and sites/NAME.yaml")
	}
	return t, errors.Join(errs...)
}

func readFile(dir fs.FS, path string) (file, error) {
	text, err := userfile.ReadFS(dir, path)
	if err != nil {
		return file{}, err
	}
	var config spec.SiteConfig
	if err := document.ReadStrict(text, &config); err != nil {
		return file{}, err
	}
	root, err := userfile.ParseYAML(text)
	var generic map[string]any
	if err == nil {
		document.KeepText(root)
		err = userfile.DecodeYAML(root, &generic)
	}
	if err != nil {
		return file{}, err
	}
	config.Updates = config.Updates.Normalized() // as the site stores it, or it would report a drift
	named := objectOf(generic)
	typed := objectOf(config)
	delete(named, "schema")
	delete(named, "revision")
	return file{withTypes(named, typed), bareKeys(root.Content[0], "")}, nil
}

func objectOf(value any) patch.Object {
	text, _ := json.Marshal(value) // document.Read has marshaled the same values
	out, _ := patch.Parse(text)
	return out
}

// withTypes returns the fields of named with their values in typed, so that a number in a text field is a text.
func withTypes(named, typed patch.Object) patch.Object {
	out := patch.Object{}
	for name, value := range named {
		section, isSection := value.(patch.Object)
		below, _ := typed[name].(patch.Object)
		text, _ := value.(string)
		switch {
		case isSection:
			out[name] = withTypes(section, below)
		case value != nil && typed[name] != nil:
			out[name] = typed[name]
		case text != "" && unicode.IsDigit(rune(text[0])): // a duration such as 0ms
			out[name] = json.Number("0")
		case text != "": // a boolean, as in dhcp4: no
			out[name] = false
		default: // null, or a zero value that the configuration omits
			out[name] = value
		}
	}
	return out
}

// For returns the patch of a site's configuration. It is empty if no file applies to the site.
func (t Tree) For(group, site string) (out patch.Object) {
	for _, name := range layers(group, site) {
		out = patch.Layer(out, t[name].fields)
	}
	return out
}

// Sources returns the paths of the files of a site, as one text. Sites with equal sources have equal patches.
func (t Tree) Sources(group, site string) string {
	return strings.Join(slices.DeleteFunc(layers(group, site), func(name string) bool {
		_, exists := t[name]
		return !exists
	}), " ")
}

// layers returns the paths of a site's files. Later ones take precedence.
func layers(group, site string) []string {
	return []string{"fleet.yaml", "groups/" + group + ".yaml", "sites/" + site + ".yaml"}
}

// Unused returns the files that apply to none of the sites, which are given as names with their groups.
func (t Tree) Unused(groups map[string]string) []string {
	unused := maps.Clone(t)
	delete(unused, "fleet.yaml")
	for site, group := range groups {
		delete(unused, "groups/"+group+".yaml")
		delete(unused, "sites/"+site+".yaml")
	}
	return slices.Sorted(maps.Keys(unused))
}

// Validate checks a patch as if it were the entire configuration of a site.
func Validate(changes patch.Object) error {
	text, err := json.Marshal(patch.Merge(nil, changes))
	config := spec.SiteConfig{Schema: 1}
	if err == nil {
		err = json.Unmarshal(text, &config)
	}
	if err != nil {
		return err
	}
	if err := config.Validate(); err != nil {
		return err
	}
	errs := []error{catalogue.Check(config.Alarms, nil), config.CheckTimeZone()}
	for _, problem := range config.Problems() {
		errs = append(errs, errors.New(problem))
	}
	return errors.Join(errs...)
}

// Changes describes how a patch differs from the one before, with one line for each field.
func Changes(before, after patch.Object) (lines []string) {
	was := patch.Flatten(before)
	is := patch.Flatten(after)
	for field, value := range is {
		if old, owned := was[field]; !owned {
			lines = append(lines, field+": "+show(value))
		} else if !reflect.DeepEqual(old, value) {
			lines = append(lines, field+": "+show(old)+" → "+show(value))
		}
	}
	for field, old := range was {
		if _, owned := is[field]; owned {
			continue
		}
		if section := removedSection(is, field); section != "" {
			lines = append(lines, field+": "+show(old)+" is removed, with all else in "+section)
		} else {
			lines = append(lines, field+": no longer owned; the site keeps its value")
		}
	}
	slices.Sort(lines)
	return lines
}

func show(value any) string {
	text, _ := json.Marshal(value) // it was decoded from JSON
	return string(text)
}
