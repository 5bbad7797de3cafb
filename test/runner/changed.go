package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// git runs git in a checkout and returns what it printed.
func git(root string, args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-C", root}, args...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}

// changedFiles returns the files that differ from a commit, new ones included. Test results do not count.
func changedFiles(root, base string) ([]string, error) {
	changed, err := git(root, "diff", "--name-only", "--no-renames", "-z", base, "--")
	if err != nil {
		return nil, err
	}
	added, err := git(root, "ls-files", "--others", "--exclude-standard", "-z")
	return slices.DeleteFunc(strings.Split(changed+added, "\x00"), func(file string) bool {
		return file == "" || strings.HasPrefix(file, recordsDir+"/") || file == statusPath
	}), err
}

// changedPackages returns the packages whose files differ from a commit. Without one they are those of the uncommitted
// changes or, if there are none, of the last commit.
func changedPackages(root, base string) ([]string, error) {
	if base == "" {
		base = "HEAD"
		if files, err := changedFiles(root, base); err == nil && len(files) == 0 {
			base = "HEAD~"
		}
	}
	files, err := changedFiles(root, base)
	if err != nil {
		return nil, fmt.Errorf("cannot find what has changed since %s; BASE must name a commit: %w", base, err)
	}
	if slices.Contains(files, "go.mod") {
		return []string{"./..."}, nil
	}
	var packages []string
	for _, file := range files {
		if dir, ok := packageOf(root, file); ok {
			packages = append(packages, "./"+dir)
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages), nil
}

// packageOf returns the directory of the package that a file belongs to: the closest above it, outside of testdata.
func packageOf(root, file string) (string, bool) {
	dir, _, _ := strings.Cut(path.Dir(file), "/testdata")
	if dir == "test/script" || dir == "." && path.Ext(file) == ".go" { // the command's tests run the scripts
		return ".", true
	}
	for ; dir != "."; dir = path.Dir(dir) {
		if _, err := os.Stat(filepath.Join(root, dir, "go.mod")); err == nil {
			return "", false // a module of its own
		}
		if sources, _ := filepath.Glob(filepath.Join(root, dir, "*.go")); len(sources) > 0 {
			return dir, true
		}
	}
	return "", false
}
