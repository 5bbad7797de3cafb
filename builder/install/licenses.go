package main

import (
	"bytes"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"roost/builder/program"
	"roost/images/subprocess"
)

// licenses returns the license texts of everything linked into the programs: Roost, Go and each module.
func licenses(programs []string) ([]byte, error) {
	var b bytes.Buffer
	b.WriteString("Roost\n\n")
	module, err := program.FindModule(".")
	if err != nil {
		return nil, err
	}
	if own, err := os.ReadFile(filepath.Join(module, "LICENSE")); err == nil {
		b.Write(own)
	} else {
		b.WriteString("The sources have no license. Ask the authors before you redistribute it.\n")
	}
	users := map[string][]string{} // modules by license text
	goroot, err := subprocess.Output(exec.Command("go", "env", "GOROOT"))
	if err != nil {
		return nil, fmt.Errorf("cannot find Go's license: %w", err)
	}
	if err := addLicense(users, "Go", strings.TrimSpace(string(goroot))); err != nil {
		return nil, err
	}
	args := []string{"mod", "download", "-json"}
	for _, p := range programs {
		info, err := buildinfo.ReadFile(p)
		if err != nil {
			return nil, err
		}
		for _, m := range info.Deps {
			if m.Replace != nil {
				m = m.Replace
			}
			// a module without a real version is part of Roost's own sources
			if name := m.Path + "@" + m.Version; strings.HasPrefix(m.Version, "v") && !slices.Contains(args, name) {
				args = append(args, name)
			}
		}
	}
	out, err := subprocess.Output(exec.Command("go", args...))
	if err != nil {
		return nil, fmt.Errorf("cannot find the modules of roost: %w", err)
	}
	for found := json.NewDecoder(bytes.NewReader(out)); found.More(); {
		var m struct{ Path, Version, Dir string }
		if err := found.Decode(&m); err != nil {
			return nil, fmt.Errorf("cannot find the modules of roost: %w", err)
		}
		if err := addLicense(users, m.Path+" "+m.Version, m.Dir); err != nil {
			return nil, err
		}
	}
	texts := make([]string, 0, len(users))
	for text := range users {
		texts = append(texts, text)
	}
	slices.SortFunc(texts, func(a, b string) int { return strings.Compare(users[a][0], users[b][0]) })
	for _, text := range texts {
		fmt.Fprintf(&b, "\n%s\n%s\n\n%s\n", strings.Repeat("-", 80), strings.Join(users[text], "\n"),
			strings.TrimSpace(text))
	}
	return b.Bytes(), nil
}

// addLicense reads the license and notice files in a directory.
func addLicense(users map[string][]string, name, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("cannot read the license of %s: %w", name, err)
	}
	found := false
	for _, e := range entries {
		word := strings.ToUpper(e.Name())
		if !e.Type().IsRegular() || !slices.ContainsFunc([]string{"LICENSE", "LICENCE", "COPYING", "NOTICE"},
			func(p string) bool { return strings.HasPrefix(word, p) }) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		users[string(text)] = append(users[string(text)], name)
		found = true
	}
	if !found {
		return fmt.Errorf("cannot find the license of %s in %s", name, dir)
	}
	return nil
}
