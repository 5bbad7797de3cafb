package main

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

//go:embed groups.yaml
var groupsText []byte

// Group is a set of expensive scenarios with common inputs. groups.yaml explains the fields.
type Group struct {
	Name, Misses    string
	Paths, Packages []string
}

func readGroups() (groups []*Group, err error) {
	if err := decode(groupsText, &groups); err != nil {
		return nil, fmt.Errorf("cannot read groups.yaml: %w", err)
	}
	return groups, nil
}

// notProduct matches tests, their fakes and their data, and documents. Any other file is a source of the product.
var notProduct = regexp.MustCompile(`^(test|docs|\.ci)/|^\.gitignore$|_test\.go$|\.md$|/testdata/|test/[^/]*$`)

// sourcesDigest identifies all of the product's sources and recipes in the work tree. Unlike a commit, it is not
// affected by tests, documents, records or a rebase.
func sourcesDigest(root string) (string, error) {
	return digest(root, []string{"."}, notProduct.MatchString, nil)
}

// documentsDigest identifies the documents that a scenario follows. It is empty if there are none.
func (s Scenario) documentsDigest(root string) (string, error) {
	if len(s.Follows) == 0 {
		return "", nil
	}
	return digest(root, s.Follows, func(string) bool { return false }, nil)
}

// digest identifies the inputs of the group in the work tree. It is empty for a nil group.
func (g *Group) digest(root string) (string, error) {
	if g == nil {
		return "", nil
	}
	files, modules, err := imports(root, g.Packages)
	if err != nil {
		return "", fmt.Errorf("cannot list the inputs of the group %s: %w", g.Name, err)
	}
	return digest(root, slices.Concat(g.Paths, files), notProduct.MatchString, modules)
}

// importsFormat prints the module of a package, and for our own packages a pathspec for each kind of file.
const importsFormat = `{{with .Module}}module {{.}} {{.GoVersion}}
{{if .Main}}path {{$.Dir}}/*
{{range $.EmbedFiles}}path {{$.Dir}}/{{.}}
{{end}}{{end}}{{end}}`

// imports returns pathspecs for the files of some packages and of all that they import, and their modules' versions.
func imports(root string, packages []string) (files, modules []string, err error) {
	if len(packages) == 0 {
		return nil, nil, nil
	}
	cmd := exec.Command("go", append([]string{"list", "-deps", "-f", importsFormat}, packages...)...)
	var stderr bytes.Buffer
	cmd.Dir = root
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	for line := range strings.Lines(string(out)) {
		switch kind, value, _ := strings.Cut(strings.TrimSpace(line), " "); kind {
		case "module":
			modules = append(modules, value)
		case "path":
			files = append(files, ":(glob)"+value)
		}
	}
	slices.Sort(modules)
	return files, slices.Compact(modules), nil
}

// digest identifies the files that match some pathspecs of git, together with the versions of modules.
func digest(root string, pathspecs []string, omit func(name string) bool, modules []string) (string, error) {
	args := []string{"ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"}
	list, err := git(root, append(args, pathspecs...)...)
	if err != nil {
		return "", fmt.Errorf("cannot list the sources; run this in a git clone: %w", err)
	}
	h := sha256.New()
	for _, name := range slices.Sorted(strings.SplitSeq(list, "\x00")) {
		if name == "" || omit(name) {
			continue
		}
		content, err := os.ReadFile(filepath.Join(root, name))
		if errors.Is(err, fs.ErrNotExist) { // its removal is not committed yet
			continue
		}
		if err != nil {
			return "", err
		}
		fmt.Fprintf(h, "%x %s\n", sha256.Sum256(content), name)
	}
	for _, module := range modules {
		fmt.Fprintln(h, module)
	}
	return fmt.Sprintf("sha256:%x", h.Sum(nil)), nil
}
