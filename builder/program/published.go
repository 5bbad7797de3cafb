package program

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"roost/builder/archive"
	"roost/builder/lock"
	"roost/builder/recipe"
	"roost/builder/toolchain"
	"roost/images"
)

// Compiler builds programs from published modules. It uses the installed Go if that is, or can download, the required
// version, and otherwise one from Toolchains.
type Compiler struct {
	Cache      *archive.Cache
	Toolchains *toolchain.Store // nil requires an installed Go
	Remote     RemoteCache      // may be nil
	Offline    bool             // use only the module cache
	Meter      *Meter           // tracks progress; may be nil
}

// RemoteCache shares compiled programs between computers, by cache key.
type RemoteCache interface {
	// Get writes the program with that key to w. It returns fs.ErrNotExist if there is no usable one.
	Get(ctx context.Context, key string, w io.Writer) error
	// Put adds the program in file, unless it already exists.
	Put(ctx context.Context, key, file string) error
}

// Pin selects the modules that p is built from, by Go's own rules, and the toolchain: the installed one, or the newest
// with a shipped checksum if the installed one is missing or older. It uses the network as the go command is
// configured to, including verification against the checksum database.
func (c Compiler) Pin(ctx context.Context, p recipe.Program) (lock.Program, error) {
	pin, err := c.resolve(ctx, p)
	if err != nil {
		return lock.Program{}, fmt.Errorf("cannot lock program %s: %w", p.Name, err)
	}
	return pin, nil
}

// choose returns the toolchain for a new lock.
func (c Compiler) choose(ctx context.Context) (string, error) {
	version, err := installed(ctx, os.TempDir())
	if c.Toolchains == nil || c.Toolchains.Newest() == "" || err != nil && !errors.Is(err, errNoGo) {
		return version, err
	}
	if newest := c.Toolchains.Newest(); err != nil || newerGo(languageOf(newest), languageOf(version)) {
		return newest, nil
	}
	return version, nil
}

func (c Compiler) resolve(ctx context.Context, p recipe.Program) (lock.Program, error) {
	version, err := c.choose(ctx)
	if err != nil {
		return lock.Program{}, err
	}
	b, err := c.newWorkspace(ctx, version)
	if err != nil {
		return lock.Program{}, err
	}
	defer os.RemoveAll(b.dir)
	pin := lock.Program{Name: p.Name, Wants: p.RequirementsDigest(), Toolchain: version, Go: languageOf(version),
		Modules: []lock.Module{}}
	for _, m := range p.Modules {
		pin.Modules = append(pin.Modules, lock.Module{Path: m.Path, Version: m.Version, Require: lock.Direct})
	}
	if err := b.writeModule(pin); err != nil {
		return lock.Program{}, err
	}
	if len(p.Modules) > 0 {
		if err := b.open(ctx, p, &pin); err != nil {
			return lock.Program{}, err
		}
	}
	if err := b.writeSources(p); err != nil {
		return lock.Program{}, err
	}
	if err := b.writeModule(pin); err != nil {
		return lock.Program{}, err
	}
	if err := b.tool(ctx, p); err != nil {
		return lock.Program{}, err
	}
	if _, err := b.run(ctx, "mod", "tidy"); err != nil {
		return lock.Program{}, err
	}
	return pin, b.readModule(ctx, &pin)
}

// Compile returns a program with pinned modules and toolchain from the local or remote cache, or else compiles it.
// Modules come from the go command's configured sources, or only from its module cache if c is offline.
func (c Compiler) Compile(
	ctx context.Context,
	p recipe.Program,
	pin lock.Program,
	architecture string,
) (*Binary, error) {
	text, err := json.Marshal([]any{"published 1", p.Name, p.Package, p.Commands, p.Main, p.Stamps, pin, architecture})
	if err != nil {
		return nil, err
	}
	key := images.DigestOf(text)
	bin := &Binary{Source: key, Toolchain: pin.Toolchain}
	bin.Path, err = c.Cache.Entry(Section, key.Hex())
	if errors.Is(err, fs.ErrNotExist) {
		err = c.fill(ctx, key.Hex(), func(w io.Writer) error { return c.compile(ctx, p, pin, architecture, w) })
		if err != nil {
			return nil, fmt.Errorf("cannot compile %s: %w", p.Name, err)
		}
		bin.Path, err = c.Cache.Entry(Section, key.Hex())
	}
	if err == nil && c.Remote != nil {
		err = c.Remote.Put(ctx, key.Hex(), bin.Path)
	}
	return bin, err
}

// fill puts a program into the cache, from the remote cache if possible and otherwise from compile.
func (c Compiler) fill(ctx context.Context, key string, compile func(w io.Writer) error) error {
	if c.Remote != nil {
		err := c.Cache.PutEntry(Section, key, func(w io.Writer) error { return c.Remote.Get(ctx, key, w) })
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return c.Cache.PutEntry(Section, key, compile)
}

func (c Compiler) compile(
	ctx context.Context,
	p recipe.Program,
	pin lock.Program,
	architecture string,
	w io.Writer,
) error {
	b, err := c.newWorkspace(ctx, pin.Toolchain)
	if err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	if err := b.writeModule(pin); err != nil {
		return err
	}
	if len(p.Commands) > 0 {
		if err := b.find(ctx, p); err != nil {
			return err
		}
	}
	if err := b.writeSources(p); err != nil {
		return err
	}
	flags := []string{"-s", "-w", "-buildid="}
	for _, s := range p.Stamps {
		flags = append(flags, "-X", s.Key+"="+s.Value)
	}
	out := filepath.Join(b.dir, "out")
	pkg := "."
	if len(p.Modules) > 0 && p.Package != "" {
		pkg = p.Package
	}
	b.env = append(b.env, "GOOS=linux", "GOARCH="+architecture)
	output, err := c.Meter.build(
		func(w io.Writer, args ...string) error { return b.start(ctx, w, w, args...) },
		[]string{"-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=" + strings.Join(flags, " ")},
		out,
		pkg,
	)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("go build: %w", explain(err, output))
	}
	return copyFile(w, out)
}

// workspace is the temporary main module that a program is built in.
type workspace struct {
	dir     string
	command string // "go", or the path of the go command
	env     []string
	dirs    map[string]string // module cache directories by module path, for modules with commands
}

func (c Compiler) newWorkspace(ctx context.Context, version string) (*workspace, error) {
	dir, err := os.MkdirTemp("", "roost-program-")
	if err != nil {
		return nil, err
	}
	b := &workspace{dir: dir, command: "go", env: environment(version), dirs: map[string]string{}}
	if c.Offline {
		b.env = append(b.env, "GOPROXY=off")
	}
	if c.Toolchains == nil || b.hasVersion(ctx, version) {
		return b, nil
	}
	command, env, err := c.Toolchains.Open(ctx, version)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	b.command = command
	b.env = append(b.env, env...)
	return b, nil
}

// hasVersion reports whether the installed Go is that version or has switched to it.
func (b *workspace) hasVersion(ctx context.Context, version string) bool {
	out, err := b.run(ctx, "env", "GOVERSION")
	return err == nil && strings.TrimSpace(string(out)) == version
}

// niceness lowers the priority of compilers, because a large program takes many minutes.
const niceness = 10

// run runs the go command in the module and returns its standard output. The error includes its diagnostics.
func (b *workspace) run(ctx context.Context, args ...string) ([]byte, error) {
	var out, stderr bytes.Buffer
	err := b.start(ctx, &out, &stderr, args...)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], explain(err, stderr.String()+out.String()))
	}
	return out.Bytes(), nil
}

// start runs the go command in the module.
func (b *workspace) start(ctx context.Context, stdout, stderr io.Writer, args ...string) error {
	cmd := exec.CommandContext(ctx, b.command, args...)
	cmd.Dir = b.dir
	cmd.Env = b.env
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, cmd.Process.Pid, niceness) // best effort
	return cmd.Wait()
}

// lastLines returns the end of a command's output, which has the cause of a failure.
func lastLines(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return strings.Join(lines[max(0, len(lines)-15):], "\n")
}

func (b *workspace) write(name, text string) error {
	file := filepath.Join(b.dir, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(text), 0o644)
}

// moduleName is the path of the main module, and the import prefix of the packages that are copied into it.
const moduleName = "roost.local/program"

// writeModule writes go.mod and go.sum from the pins.
func (b *workspace) writeModule(pin lock.Program) error {
	var mod, sum strings.Builder
	fmt.Fprintf(&mod, "module %s\n\ngo %s\n\n", moduleName, pin.Go)
	for _, m := range pin.Modules {
		if m.Require != "" {
			comment := ""
			if m.Require == lock.Indirect {
				comment = " // indirect"
			}
			fmt.Fprintf(&mod, "require %s %s%s\n", m.Path, m.Version, comment)
		}
		if m.Replaces {
			fmt.Fprintf(&mod, "replace %s => %s %s\n", m.Path, m.Path, m.Version)
		}
		if m.Sum != "" {
			fmt.Fprintf(&sum, "%s %s %s\n", m.Path, m.Version, m.Sum)
		}
		if m.GoMod != "" {
			fmt.Fprintf(&sum, "%s %s/go.mod %s\n", m.Path, m.Version, m.GoMod)
		}
	}
	return errors.Join(b.write("go.mod", mod.String()), b.write("go.sum", sum.String()))
}

// open downloads the recipe's modules, derives the language version from them, and adds replacements for their nested
// modules.
func (b *workspace) open(ctx context.Context, p recipe.Program, pin *lock.Program) error {
	pin.Go = ""
	for _, m := range p.Modules {
		if err := b.download(ctx, m.Path, m.Version); err != nil {
			return err
		}
		file, err := b.goMod(ctx, filepath.Join(b.dirs[m.Path], "go.mod"))
		if err != nil {
			return fmt.Errorf("module %s: %w", m.Path, err)
		}
		if pin.Go == "" || newerGo(file.Go, pin.Go) {
			pin.Go = file.Go
		}
		for _, r := range file.Replace {
			if m.Nested == "" || r.New.Version != "" {
				continue // replace directives apply only in the main module
			}
			pin.Modules = append(pin.Modules, lock.Module{Path: r.Old.Path, Version: m.Nested, Replaces: true})
		}
	}
	if pin.Go == "" {
		pin.Go = languageOf(pin.Toolchain)
	}
	return nil
}

// find downloads the pinned modules that contain a program's commands.
func (b *workspace) find(ctx context.Context, p recipe.Program) error {
	for _, m := range p.Modules {
		if slices.ContainsFunc(p.Commands, func(c string) bool { return inModule(c, m.Path) }) {
			if err := b.download(ctx, m.Path, m.Version); err != nil {
				return err
			}
		}
	}
	return nil
}

func inModule(pkg, module string) bool { return pkg == module || strings.HasPrefix(pkg, module+"/") }

func (b *workspace) download(ctx context.Context, module, version string) error {
	out, err := b.run(ctx, "mod", "download", "-json", module+"@"+version)
	if err != nil {
		return fmt.Errorf("module %s: %w", module, err)
	}
	var got struct{ Dir string }
	if err := json.Unmarshal(out, &got); err != nil || got.Dir == "" {
		return fmt.Errorf("module %s: the go command returned no directory: %v", module, err)
	}
	b.dirs[module] = got.Dir
	return nil
}

// goMod is the subset of the output of "go mod edit -json" that we use.
type goMod struct {
	Go      string
	Require []struct {
		Path, Version string
		Indirect      bool
	}
	Replace []struct {
		Old, New struct{ Path, Version string }
	}
}

func (b *workspace) goMod(ctx context.Context, file string) (*goMod, error) {
	out, err := b.run(ctx, "mod", "edit", "-json", file)
	if err != nil {
		return nil, err
	}
	m := &goMod{}
	return m, json.Unmarshal(out, m)
}

// tool makes the module depend on a command that it does not import.
func (b *workspace) tool(ctx context.Context, p recipe.Program) error {
	if len(p.Modules) == 0 || p.Package == "" {
		return nil
	}
	_, err := b.run(ctx, "mod", "edit", "-tool="+p.Package)
	return err
}

// readModule converts the go.mod and go.sum that the go command wrote into pins.
func (b *workspace) readModule(ctx context.Context, pin *lock.Program) error {
	file, err := b.goMod(ctx, filepath.Join(b.dir, "go.mod"))
	if err != nil {
		return err
	}
	pin.Go = file.Go
	pins := map[[2]string]*lock.Module{}
	at := func(path, version string) *lock.Module {
		key := [2]string{path, version}
		if pins[key] == nil {
			pins[key] = &lock.Module{Path: path, Version: version}
		}
		return pins[key]
	}
	replaced := map[string]string{}
	for _, r := range file.Replace {
		replaced[r.Old.Path] = r.New.Version
		at(r.Old.Path, r.New.Version).Replaces = true
	}
	for _, r := range file.Require {
		version := r.Version
		if v, ok := replaced[r.Path]; ok {
			version = v
		}
		at(r.Path, version).Require = lock.Direct
		if r.Indirect {
			at(r.Path, version).Require = lock.Indirect
		}
	}
	sums, err := os.ReadFile(filepath.Join(b.dir, "go.sum"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for line := range strings.Lines(string(sums)) {
		fields := strings.Fields(line)
		if len(fields) != 3 {
			return fmt.Errorf("go.sum has the invalid line %q", line)
		}
		if version, ok := strings.CutSuffix(fields[1], "/go.mod"); ok {
			at(fields[0], version).GoMod = fields[2]
		} else {
			at(fields[0], version).Sum = fields[2]
		}
	}
	pin.Modules = make([]lock.Module, 0, len(pins))
	for _, m := range pins {
		pin.Modules = append(pin.Modules, *m)
	}
	slices.SortFunc(pin.Modules, lock.CompareModules)
	return nil
}

// languageOf returns the language version of a toolchain: "1.26" for "go1.26.8".
func languageOf(toolchain string) string {
	parts := strings.SplitN(strings.TrimPrefix(toolchain, "go"), ".", 3)
	if len(parts) < 2 {
		return "1.26"
	}
	minor, _, _ := strings.Cut(parts[1], "rc")
	return parts[0] + "." + minor
}

// newerGo compares language versions such as 1.26 and 1.26.0.
func newerGo(a, b string) bool {
	number := func(s string) (n int) {
		for i, part := range strings.SplitN(s+".0.0", ".", 4)[:3] {
			v := 0
			_, _ = fmt.Sscanf(part, "%d", &v) // a non-numeric part counts as 0
			n += v << (20 - 10*i)
		}
		return n
	}
	return number(a) > number(b)
}

// commandName returns the name of a command: the last element of its import path.
func commandName(pkg string) string { return path.Base(pkg) }
