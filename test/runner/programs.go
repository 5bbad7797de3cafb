package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"roost/test/scenario"
)

//go:embed programs.yaml
var programsText []byte

// programSet is an entry of programs.yaml, which explains the fields.
type programSet struct{ Packages, Remove []string }

func findPrograms(name string) (programSet, error) {
	var all map[string]programSet
	if err := decode(programsText, &all); err != nil {
		return programSet{}, fmt.Errorf("cannot read programs.yaml: %w", err)
	}
	set, ok := all[name]
	if !ok {
		return set, fmt.Errorf("there are no programs %q in test/runner/programs.yaml", name)
	}
	return set, nil
}

// provide installs and unpacks what the scenarios declare.
func (r *run) provide(ctx context.Context, list ...Scenario) error {
	for _, s := range list {
		if err := r.install(ctx, s.Needs); err != nil {
			return err
		}
		for _, name := range s.Programs {
			if err := r.unpack(ctx, name); err != nil {
				return fmt.Errorf("cannot unpack %s: %w", name, err)
			}
		}
	}
	return nil
}

// install installs Debian packages, unless this computer has them all.
func (r *run) install(ctx context.Context, packages []string) error {
	var missing []string
	for _, name := range packages {
		status, _ := exec.CommandContext(ctx, "dpkg-query", "-W", "-f=${db:Status-Status}", name).Output()
		if !strings.HasPrefix(string(status), "installed") { // it fails for a package that was never installed
			missing = append(missing, name)
		}
	}
	if missing == nil {
		return nil
	}
	fmt.Fprintln(r.out, "Installing", strings.Join(missing, " "))
	return r.aptInstall(ctx, missing...)
}

// unpack extracts a set of programs, unless that was done with the same declaration.
func (r *run) unpack(ctx context.Context, name string) (err error) {
	set, err := findPrograms(name)
	if err != nil {
		return err
	}
	dir, err := filepath.Abs(filepath.Join(scenario.ProgramsDir, name))
	if err != nil {
		return err
	}
	stamp := filepath.Join(dir, "declaration")
	archives := filepath.Join(dir, "archives")
	if have, _ := os.ReadFile(stamp); string(have) == fmt.Sprintln(set) {
		return nil
	}
	fmt.Fprintln(r.out, "Unpacking", strings.Join(set.Packages, " "))
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(archives, 0o755)); err != nil {
		return err
	}
	defer func() {
		if err != nil { // tests assume that a set is complete if its directory exists
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	download := []string{"--reinstall", "--download-only", "-o", "Dir::Cache::archives=" + archives}
	if err := r.aptInstall(ctx, append(download, set.Packages...)...); err != nil {
		return err
	}
	err = eachMatch(archives, "*.deb", func(file string) error { return quietly(ctx, "dpkg-deb", "-x", file, dir) })
	for _, pattern := range append([]string{"archives", "usr/share/doc", "usr/share/locale"}, set.Remove...) {
		err = errors.Join(err, eachMatch(dir, pattern, os.RemoveAll))
	}
	if err != nil {
		return err
	}
	return os.WriteFile(stamp, fmt.Appendln(nil, set), 0o644)
}

func eachMatch(dir, pattern string, do func(file string) error) error {
	names, err := fs.Glob(os.DirFS(dir), pattern)
	for _, name := range names {
		err = errors.Join(err, do(filepath.Join(dir, name)))
	}
	return err
}

// aptInstall runs apt-get install. The first call updates the package lists, because mirrors drop replaced versions.
func (r *run) aptInstall(ctx context.Context, args ...string) error {
	if !r.aptUpdated {
		r.aptUpdated = true
		if err := quietly(ctx, "apt-get", "update", "-qq"); err != nil {
			fmt.Fprintln(r.out, "Continuing after an error:", err) // the source that failed may not be Debian's
		}
	}
	// An interrupted dpkg would leave this computer's packages half configured.
	return quietly(context.WithoutCancel(ctx), "apt-get",
		append([]string{"install", "-qy", "--no-install-recommends", "-oDPkg::Lock::Timeout=600"}, args...)...)
}

// quietly runs a program without questions, and shows its output only in an error.
func quietly(ctx context.Context, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", program, args[0], err, out)
	}
	return nil
}
