package packer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/component/registry/pack"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/appliance/spec/patch"
	"roost/images/charset"
	"roost/images/output"
	"roost/images/userfile"
)

// Entry is an application in a site's configuration, or in a file of a fleet's directory.
type Entry struct {
	File string
	Name string

	text        []byte // content of the file
	application spec.Application
}

// ReadEntry finds an application in a file. Without a name, it finds the only one that has the chart, or else the one
// that is named like the chart.
func ReadEntry(file, name, chart string) (*Entry, error) {
	e := &Entry{File: file, Name: name}
	err := e.read(chart)
	if err == nil { // fail before anything is sent
		_, err = e.withPackage(chart + "@sha256:" + strings.Repeat("0f", 32))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot update %s: %w", file, err)
	}
	return e, nil
}

func (e *Entry) read(chart string) (err error) {
	e.text, err = userfile.Read(e.File)
	if err != nil {
		return err
	}
	var config spec.SiteConfig
	if err := document.ReadStrict(e.text, &config); err != nil {
		return err
	}
	users := slices.DeleteFunc(slices.Sorted(maps.Keys(config.Applications)), func(name string) bool {
		return !strings.HasPrefix(config.Applications[name].Package, chart+"@")
	})
	switch {
	case e.Name != "":
	case len(users) > 1:
		return fmt.Errorf("its applications %s have this chart; choose one with --name", strings.Join(users, ", "))
	case len(users) == 1:
		e.Name = users[0]
	default:
		e.Name = chart
	}
	fields, err := parse(e.text) // a null removes a value, as at a site
	if err != nil {
		return err
	}
	found, err := applicationIn(fields, e.Name)
	if err != nil {
		return err
	}
	if found == nil {
		return fmt.Errorf(`it has no application %s; add applications: {%[1]s: {package: ""}}, or choose one with --name`,
			e.Name)
	}
	e.application = *found
	return nil
}

// Update sets the entry's package in its file, and reports whether that has changed it.
func (e *Entry) Update(ref pack.Ref) (changed bool, err error) {
	if e.application.Package == ref.String() {
		return false, nil
	}
	if err := e.write(ref); err != nil {
		return false, fmt.Errorf("cannot set the package of %s to %s in %s: %w", e.Name, ref, e.File, err)
	}
	return true, nil
}

func (e *Entry) write(ref pack.Ref) error {
	target, err := filepath.EvalSymlinks(e.File)
	if err != nil {
		return err
	}
	info, err := os.Stat(target)
	if err != nil {
		return err
	}
	current := &Entry{File: target, Name: e.Name}
	if err := current.read(ref.Name); err != nil { // the user may have edited it during the push
		return err
	}
	text, err := current.withPackage(ref.String())
	if err != nil {
		return err
	}
	isUnchanged := func(now []byte) bool { return bytes.Equal(now, current.text) }
	return output.Text("the configuration that was read", isUnchanged).WriteFile(target, text, info.Mode().Perm())
}

// emptyPackage matches the field up to where an empty value is.
var emptyPackage = regexp.MustCompile(`package["']?[ \t]*:(?:[ \t]*["'])?`)

// withPackage returns the text of the file with another package. It tries each place that may have the field, and
// accepts the edit that changes nothing else. Encoding the document again would change its layout.
func (e *Entry) withPackage(ref string) ([]byte, error) {
	text := charset.Decode(e.text)
	want, err := parse(text)
	if err != nil {
		return nil, err
	}
	want = patch.Layer(want, patch.Object{"applications": patch.Object{e.Name: patch.Object{"package": ref}}})
	for _, edited := range edits(text, e.application.Package, ref) {
		if got, err := parse(edited); err == nil && reflect.DeepEqual(got, want) {
			mark, _ := bytes.CutSuffix(e.text, text) // a byte order mark of UTF-8 remains
			if len(mark) == len(e.text) {
				mark = nil
			}
			return slices.Concat(mark, edited), nil
		}
	}
	return nil, fmt.Errorf(`its application %s needs a field package of its own, without an anchor; write package: ""`,
		e.Name)
}

// edits returns the texts in which one occurrence of a package is replaced.
func edits(text []byte, old, next string) (list [][]byte) {
	if old != "" {
		for _, at := range regexp.MustCompile(regexp.QuoteMeta(old)).FindAllIndex(text, -1) {
			list = append(list, slices.Concat(text[:at[0]], []byte(next), text[at[1]:]))
		}
		return list
	}
	for _, at := range emptyPackage.FindAllIndex(text, -1) {
		value := next
		if text[at[1]-1] == ':' {
			value = " " + next
		}
		list = append(list, slices.Concat(text[:at[1]], []byte(value), text[at[1]:]))
	}
	return list
}

func parse(text []byte) (patch.Object, error) {
	data, err := document.ReadPatch[spec.SiteConfig](text)
	if err != nil {
		return nil, err
	}
	return patch.Parse(data)
}

// applicationIn returns an application of a configuration's patch, or nil.
func applicationIn(config patch.Object, name string) (*spec.Application, error) {
	applications, _ := patch.Merge(nil, config)["applications"].(patch.Object)
	if applications[name] == nil {
		return nil, nil
	}
	text, err := json.Marshal(applications[name])
	a := &spec.Application{}
	return a, errors.Join(err, json.Unmarshal(text, a))
}
