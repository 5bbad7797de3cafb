package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"roost/images/depot"
)

// DistEdge is [Site.Dist] with only edge and an uncompressed Debian package.
func (s *Site) DistEdge(version string) string {
	s.T.Helper()
	return s.Dist(version, "RECIPES=edge", "CLIENTS=", "DPKG_DEB_COMPRESSOR_TYPE=none")
}

// Dist is the step that runs make dist with the fixture's keys, and returns the directory of the files. The archive
// of edge becomes release N, where N is the major version.
func (s *Site) Dist(version string, variables ...string) string {
	s.T.Helper()
	dir := s.Path("dist-" + version)
	args := append([]string{"dist", "VERSION=" + version}, variables...)
	s.Step("make "+strings.Join(args, " "), func(ctx context.Context) error {
		s.AllowIdle(25 * time.Minute) // the compiler and the builds are silent
		unlock, err := lockDir(s.Fixture.Dir)
		if err != nil {
			return err
		}
		if err := s.Fixture.prepare(ctx, s.Output()); err != nil {
			return err
		}
		if err := unlock(); err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, "make", append(args, "KEYS="+s.Fixture.Keys, "DIST="+dir)...)
		cmd.Dir = s.Fixture.Source
		cmd.Stdout = s.Output()
		cmd.Stderr = s.Output()
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // go run does not forward signals
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
		if err := cmd.Run(); err != nil {
			return err
		}
		n, _, _ := strings.Cut(version, ".")
		s.releases[n], err = archivedRelease(ctx, filepath.Join(dir, "edge-"+version+".tar"))
		return err
	})
	return dir
}

func archivedRelease(ctx context.Context, file string) (Release, error) {
	d, err := depot.Open(ctx, file, depot.Options{})
	if err != nil {
		return Release{}, err
	}
	defer d.Close()
	r, err := d.Get(ctx, "")
	if err != nil {
		return Release{}, err
	}
	return Release{Depot: file, Digest: string(r.Manifest.Digest)}, nil
}

// UsePackage is the step after which commands run the roost of the Debian package in dir, with an empty home directory
// and a go command that fails. It must follow all builds.
func (s *Site) UsePackage(dir string) {
	s.T.Helper()
	s.Step("unpack the Debian package, and continue without Go", func(ctx context.Context) error {
		bin := s.Path("package", "usr", "bin")
		s.Fixture = &Fixture{Source: s.Fixture.Source, Dir: bin, Keys: s.Fixture.Keys}
		s.T.Setenv("PATH", bin+":"+os.Getenv("PATH"))
		s.T.Setenv("HOME", s.T.TempDir())
		s.T.Setenv("ROOST_KEYS", "")
		const script = `dpkg-deb --extract "$1"/roost_*.deb "$2"; ln -s /bin/false "$2/usr/bin/go"`
		return Tool(ctx, "sh", "-ec", script, "sh", dir, s.Path("package"))
	})
}
