// Package program compiles the Go programs that go into an image: Roost's own and those that a recipe names.
//
// It promises the same bytes for the same sources and toolchain, in whatever directory they lie: paths are trimmed, no
// C code is linked, and neither version control nor a build id leaves a trace. A program is compiled once: the result
// is kept in the cache under the digest of everything it is made of, so an unchanged tree costs a walk over its files.
//
// The toolchain belongs to the sources: it is the one that the line toolchain of their go.mod names, and no newer.
// Where the go command is of another version it fetches that one, as it does by itself for a module that needs a newer
// one; where it cannot, the build ends and says so.
//
// Programs of published modules are built in a module of their own, whose go.mod and go.sum are written from the lock:
// every module that the build looks at has its sum there, and the toolchain its version. Several commands of such
// modules can become one program, which is smaller than their sum where they share code (Kubernetes: 173 MB for 613).
// A command's main package is copied and its function main renamed, nothing else is changed; so it must not embed
// files nor import what is internal to its module. They are built on computers without Go, too: see package toolchain.
//
// Roost's own programs are compiled in a checkout. The installed roost carries them ([Carry]), with the digest of
// their sources, and a build that finds no sources takes them from there, so it needs neither a checkout nor Go. They
// are the bytes that a build from those sources gives; a version is in none of them, or each commit would change each
// image.
//
// Programs of published modules can be installed beside it ([Packaged]), for Kubernetes takes half an hour to compile.
// They are larger than roost, and not everybody builds Kubernetes, so they are a package of their own.
//
// Rejected: keeping prebuilt binaries beside the sources (nobody can check them, and they would be older than these);
// programs behind the end of the executable (what strips or signs the file drops or hides them); embedding them by
// Go's means (roost would have to be compiled after them, and its sources would hold what is made of them); modules
// with their go.mod beside the recipe (a second lock in another language, and Go does not embed them); asking the go
// command before each build what a program depends on (a second per program, where hashing the whole module takes
// milliseconds).
package program

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"roost/builder/archive"
	"roost/builder/cores"
	"roost/images"
)

// Section is the part of the cache that holds compiled programs.
const Section = "programs"

// Source names a program: a main package of a Go module on this computer.
type Source struct {
	Module       string // directory of the module; empty for a program that is carried
	Package      string // "./appliance/roostd"
	Architecture string // Debian's name, which is also Go's for those we support: amd64, arm64

	Cores   *cores.Pool // to compile on when the program's turn comes; nil: at once
	Carried *Carried    // taken where Module is empty, and instead of compiling the same sources; nil: none
	Meter   *Meter      // follows the compiler; nil: nobody does
}

// Binary is a compiled program.
type Binary struct {
	Path      string        // in the cache; must not be changed
	Source    images.Digest // of the module's files
	Toolchain string        // for example go1.26.8
}

// Compile returns the program, from the cache when nothing it is made of has changed. The error of a failed compilation
// holds the compiler's words.
func Compile(ctx context.Context, cache *archive.Cache, s Source) (*Binary, error) {
	if s.Module == "" {
		return s.Carried.take(cache, s)
	}
	version, err := pinned(s.Module)
	if err != nil {
		return nil, err
	}
	source, err := sourceDigest(s)
	if err != nil {
		return nil, fmt.Errorf("cannot read the sources of %s: %v", s.Package, err)
	}
	key := cacheKey(version, source, s.Package, s.Architecture)
	b := &Binary{Source: source, Toolchain: version}
	if b.Path, err = cache.Entry(Section, key); errors.Is(err, fs.ErrNotExist) {
		b.Path, err = s.Carried.unpack(cache, key)
	}
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return b, err
	}
	dir, err := os.MkdirTemp("", "roost-program-")
	if err != nil {
		return nil, fmt.Errorf("cannot compile %s: %v", s.Package, err)
	}
	defer os.RemoveAll(dir)
	out := filepath.Join(dir, "program")
	work := func() error { return compile(ctx, s, version, out) }
	if s.Cores == nil {
		err = work()
	} else {
		err = s.Cores.Do(ctx, work)
	}
	if errors.Is(err, errNoGo) && !s.Carried.Empty() {
		err = fmt.Errorf("%w; outside of a checkout roost takes the programs that it carries, and needs none", err)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot compile %s: %w", s.Package, err)
	}
	if now, err := sourceDigest(s); err != nil || now != source {
		return Compile(ctx, cache, s) // somebody edits the sources: nobody knows which of them the compiler has read
	}
	if err := cache.PutEntry(Section, key, func(w io.Writer) error { return copyFile(w, out) }); err != nil {
		return nil, fmt.Errorf("cannot compile %s: %w", s.Package, err)
	}
	b.Path, err = cache.Entry(Section, key)
	return b, err
}

// cacheKey names a program by all that it is made of. It must not change: programs that took long to compile lie under
// such keys.
func cacheKey(toolchain string, source images.Digest, pkg, architecture string) string {
	return images.DigestOf([]byte(strings.Join([]string{"1", toolchain, string(source), pkg, architecture},
		"\n"))).Hex()
}

// pinned returns the toolchain that a module's go.mod names.
func pinned(module string) (string, error) {
	text, err := os.ReadFile(filepath.Join(module, "go.mod"))
	if err != nil {
		return "", fmt.Errorf("cannot read which toolchain compiles Roost's programs: %v", err)
	}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "toolchain" {
			return words[1], nil
		}
	}
	return "", fmt.Errorf("cannot compile Roost's programs: %s/go.mod does not say with which toolchain; add one with go get toolchain@VERSION", module)
}

var errNoGo = errors.New(
	"the Go toolchain is not installed, or not on PATH; Go 1.21 or later will do, it fetches the version that is needed",
)

// installed returns the version of the installed toolchain.
func installed(ctx context.Context, dir string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", "env", "GOVERSION")
	cmd.Dir = dir
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return "", errNoGo
	}
	if err != nil {
		return "", fmt.Errorf("cannot ask the Go toolchain for its version: %v", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// environment is what the go command makes programs in. Where a value is empty, what the user has set (go env -w)
// counts.
func environment(toolchain string) []string {
	return append(os.Environ(), "CGO_ENABLED=0", "GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=", "GOFIPS140=off",
		"GOFLAGS=-trimpath", "GOWORK=off", "GOTOOLCHAIN="+toolchain)
}

func compile(ctx context.Context, s Source, toolchain, out string) error {
	run := func(w io.Writer, args ...string) error {
		cmd := exec.CommandContext(ctx, "go", args...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = s.Module, w, w
		cmd.Env = append(environment(toolchain), "GOOS=linux", "GOARCH="+s.Architecture)
		return cmd.Run()
	}
	flags := []string{"-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=-s -w -buildid="}
	words, err := s.Meter.build(run, flags, out, s.Package)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return explain(err, words)
	}
	return nil
}

// explain makes an error of what the go command said. A full disk has it say much else: that packages of its own are
// missing.
func explain(err error, words string) error {
	const full = "the disk of temporary files (TMPDIR) or of Go's build cache (GOCACHE) is full; free some space and run this again"
	for line := range strings.Lines(words) {
		line = strings.TrimSpace(line)
		if strings.Contains(line, unix.ENOSPC.Error()) {
			return fmt.Errorf("%s: %s", full, line)
		}
		if strings.HasPrefix(line, "go: download go1") {
			return fmt.Errorf(
				"it takes exactly that toolchain, which the go command cannot fetch; let it (GOPROXY), or install that version: %s", line)
		}
	}
	if errors.Is(err, exec.ErrNotFound) {
		return errNoGo
	}
	var st unix.Statfs_t
	if out, failed := exec.Command("go", "env", "GOCACHE").Output(); failed == nil {
		if unix.Statfs(strings.TrimSpace(string(out)), &st) == nil && int64(st.Bavail)*st.Bsize < 1<<20 {
			return errors.New(full)
		}
	}
	return fmt.Errorf("%w\n%s", err, lastLines(words))
}

func copyFile(w io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}

// sourceDigest names everything below a module that can take part in a program: all files but tests, their data,
// documents, hidden files and build output. Of the top directory it takes the Go files alone: people keep logs there.
// Roost's directories test and appliance/lab are ignored for the programs below appliance, which never import them.
func sourceDigest(s Source) (images.Digest, error) {
	module, h := s.Module, sha256.New()
	ignored := []string{filepath.Join(module, "out")}
	if isRoost(module) && strings.HasPrefix(s.Package, "./appliance/") {
		ignored = append(ignored, filepath.Join(module, "test"), filepath.Join(module, "appliance", "lab"))
	}
	err := filepath.WalkDir(module, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if path == module {
			return nil
		}
		name := d.Name()
		if d.IsDir() {
			if strings.HasPrefix(name, ".") || name == "testdata" || slices.Contains(ignored, path) {
				return filepath.SkipDir
			}
			return nil
		}
		if !d.Type().IsRegular() || strings.HasPrefix(name, ".") || strings.HasSuffix(name, "_test.go") ||
			strings.HasSuffix(name, ".md") {
			return nil
		}
		if filepath.Dir(path) == module && !strings.HasSuffix(name, ".go") && name != "go.mod" && name != "go.sum" {
			return nil
		}
		return hashFile(h, module, path)
	})
	if err != nil {
		return "", err
	}
	return images.ParseDigest("sha256:" + hex.EncodeToString(h.Sum(nil)))
}

// hashFile adds one file, its name and size first, so that no two trees give the same stream.
func hashFile(h io.Writer, module, path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	rel, err := filepath.Rel(module, path)
	if err != nil {
		return err
	}
	fmt.Fprintf(h, "%q %d\n", filepath.ToSlash(rel), len(b))
	_, err = h.Write(b)
	return err
}

// FindModule returns the directory of Roost's own sources: the closest parent of a start directory whose go.mod names
// the module roost.
func FindModule(starts ...string) (string, error) {
	for _, start := range starts {
		dir, err := filepath.Abs(start)
		if err != nil {
			return "", fmt.Errorf("cannot find Roost's sources: %v", err)
		}
		for ; ; dir = filepath.Dir(dir) {
			if isRoost(dir) {
				return dir, nil
			}
			if dir == filepath.Dir(dir) {
				break
			}
		}
	}
	return "", errors.New("cannot find Roost's sources, which hold the programs of an image: " +
		"run in a checkout, name one with --source, or install roost with make install, which brings them along")
}

func isRoost(module string) bool {
	b, err := os.ReadFile(filepath.Join(module, "go.mod"))
	return err == nil && strings.HasPrefix(string(b), "module roost\n")
}
