// Package program compiles the Go programs that go into an image: Roost's own and those that a recipe lists.
//
// Promises: the same sources and toolchain give the same bytes, in any directory. Paths are trimmed, no C code is
// linked, and neither version control information nor a build ID is included. A program is compiled once: the result
// is cached under the digest of all its inputs, so an unchanged tree costs one walk over its files.
//
// The sources select the toolchain: exactly the version in the toolchain line of their go.mod. A go command of another
// version downloads that one, as it does for a module that needs a newer Go. If it cannot, the build fails.
//
// Programs of published modules are built in a temporary main module, whose go.mod and go.sum are generated from the
// lock. The lock has the checksum of every module that the build reads, and the toolchain version. Several commands
// can be linked into one binary, which is smaller than their sum if they share code (Kubernetes: 173 MB instead of
// 613). A command's main package is copied and only its function main is renamed, so it must not embed files or import
// internal packages of its module. These programs also build on computers without Go; see package toolchain.
//
// Roost's own programs are compiled in a checkout. The installed roost embeds them ([Embed]) with the digest of their
// sources, and a build that finds no sources uses those, so it needs neither a checkout nor Go. They are identical to
// a build from those sources. They contain no version, or every commit would change every image.
//
// Programs of published modules can be installed precompiled ([Packaged]), because Kubernetes takes half an hour to
// compile. They are a separate package, because they are larger than roost and not every user builds Kubernetes.
//
// Rejected:
//   - Prebuilt binaries in the repository: they cannot be reviewed and would lag behind the sources.
//   - Appending programs to the executable: stripping or signing drops or hides them.
//   - go:embed: roost would have to be compiled after them, and its sources would contain their own output.
//   - A go.mod next to the recipe: it is a second lock in another format, and Go does not embed nested modules.
//   - Asking the go command for a program's dependencies before each build: that takes a second per program, while
//     hashing the entire module takes milliseconds.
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
	"roost/images/subprocess"
)

// Section is the part of the cache that holds compiled programs.
const Section = "programs"

// Source identifies a program: a main package of a local Go module.
type Source struct {
	Module       string // directory of the module; empty for an embedded program
	Package      string // "./appliance/roostd"
	Architecture string // amd64 or arm64, the same names in Debian and Go

	Cores    *cores.Pool // schedules the compilation; nil starts it immediately
	Embedded *Embedded   // used if Module is empty or has the same sources; may be nil
	Meter    *Meter      // tracks progress; may be nil
}

// Binary is a compiled program.
type Binary struct {
	Path      string        // path in the cache; must not be modified
	Source    images.Digest // digest of the module's files
	Toolchain string        // for example go1.26.8
}

// Compile returns the program, from the cache if its inputs are unchanged. The error of a failed compilation includes
// the compiler's output.
func Compile(ctx context.Context, cache *archive.Cache, s Source) (*Binary, error) {
	if s.Module == "" {
		return s.Embedded.lookup(cache, s)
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
	b.Path, err = cache.Entry(Section, key)
	if errors.Is(err, fs.ErrNotExist) {
		b.Path, err = s.Embedded.unpack(cache, key)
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
	if errors.Is(err, errNoGo) && !s.Embedded.Empty() {
		err = fmt.Errorf("%w; outside a checkout, roost uses its embedded programs and does not need Go", err)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot compile %s: %w", s.Package, err)
	}
	if now, err := sourceDigest(s); err != nil || now != source {
		return Compile(ctx, cache, s) // the sources changed while they were being compiled
	}
	if err := cache.PutEntry(Section, key, func(w io.Writer) error { return copyFile(w, out) }); err != nil {
		return nil, fmt.Errorf("cannot compile %s: %w", s.Package, err)
	}
	b.Path, err = cache.Entry(Section, key)
	return b, err
}

// cacheKey returns the digest of all inputs of a program. It must not change, because existing caches hold programs
// that took long to compile.
func cacheKey(toolchain string, source images.Digest, pkg, architecture string) string {
	return images.DigestOf([]byte(strings.Join([]string{"1", toolchain, string(source), pkg, architecture},
		"\n"))).Hex()
}

// pinned returns the toolchain in a module's go.mod.
func pinned(module string) (string, error) {
	text, err := os.ReadFile(filepath.Join(module, "go.mod"))
	if err != nil {
		return "", fmt.Errorf("cannot read which toolchain compiles Roost's programs: %v", err)
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "toolchain" {
			return fields[1], nil
		}
	}
	return "", fmt.Errorf("cannot compile Roost's programs: %s/go.mod has no toolchain line; add one with go get toolchain@VERSION", module)
}

var errNoGo = errors.New(
	"the Go toolchain is not installed, or not on PATH; install Go 1.21 or later, which downloads the required version",
)

// installed returns the version of the installed toolchain.
func installed(ctx context.Context, dir string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", "env", "GOVERSION")
	cmd.Dir = dir
	out, err := subprocess.Output(cmd)
	if errors.Is(err, exec.ErrNotFound) {
		return "", errNoGo
	}
	if err != nil {
		return "", fmt.Errorf("cannot get the version of the Go toolchain: %v", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// environment returns the environment of the go command. For an empty value, the user's setting (go env -w) applies.
func environment(toolchain string) []string {
	return append(os.Environ(), "CGO_ENABLED=0", "GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=", "GOFIPS140=off",
		"GOFLAGS=-trimpath", "GOWORK=off", "GOTOOLCHAIN="+toolchain)
}

func compile(ctx context.Context, s Source, toolchain, out string) error {
	run := func(w io.Writer, args ...string) error {
		cmd := exec.CommandContext(ctx, "go", args...)
		cmd.Dir = s.Module
		cmd.Stdout = w
		cmd.Stderr = w
		cmd.Env = append(environment(toolchain), "GOOS=linux", "GOARCH="+s.Architecture)
		return cmd.Run()
	}
	flags := []string{"-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=-s -w -buildid="}
	output, err := s.Meter.build(run, flags, out, s.Package)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return explain(err, output)
	}
	return nil
}

// explain builds an error from the go command's output. It detects a full disk, which also causes misleading messages
// about missing standard packages.
func explain(err error, output string) error {
	const full = "the disk of temporary files (TMPDIR) or of Go's build cache (GOCACHE) is full; free some space and run this again"
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		if strings.Contains(line, unix.ENOSPC.Error()) {
			return fmt.Errorf("%s: %s", full, line)
		}
		if strings.HasPrefix(line, "go: download go1") {
			return fmt.Errorf(
				"the go command cannot download the required toolchain; check GOPROXY, or install that version: %s", line)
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
	return fmt.Errorf("%w\n%s", err, lastLines(output))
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

// sourceDigest hashes every file of a module that can affect a program: all except tests, test data, Markdown, hidden
// files and build output. In the top directory it hashes only Go files, because users keep logs there. Roost's
// directories test and appliance/lab are skipped for programs under appliance, which never import them.
func sourceDigest(s Source) (images.Digest, error) {
	module := s.Module
	h := sha256.New()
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

// hashFile hashes one file, prefixed with its name and size so that different trees give different streams.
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

// FindModule returns the directory of Roost's own sources: the closest parent of a start directory whose go.mod
// declares the module roost.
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
		"run in a checkout, pass one with --source, or install roost with make install, which embeds the programs")
}

func isRoost(module string) bool {
	b, err := os.ReadFile(filepath.Join(module, "go.mod"))
	return err == nil && strings.HasPrefix(string(b), "module roost\n")
}
