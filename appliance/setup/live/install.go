package live

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/client"
	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/linux"
	"roost/appliance/setup"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/depot"
	"roost/images/release"
	"roost/images/sleep"
	"roost/updater"
)

const (
	stepTimeout = 30 * time.Minute // timeout for a step that reports no progress
	hubTimeout  = 90 * time.Second // timeout for the final network, which includes a switch's spanning tree
)

// run carries out a job, and reports whether the disk is installed.
func (s *system) run(ctx context.Context, job *setup.Job) bool {
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
	before := s.network.current.Load()
	advice, err := s.install(ctx, job)
	if err != nil {
		s.Agent.Log.Error("the installation has failed", "error", err)
		s.changeNetwork(ctx, before)
		s.server.SetStatus(setup.Failed, err.Error())
		return false
	}
	s.server.SetStatus(setup.Installed, advice)
	sleep.For(ctx, 3*time.Second) // for the screen and the operator's next poll
	return true
}

func (s *system) step(format string, args ...any) {
	s.Agent.Expect(stepTimeout)
	s.server.SetStatus(setup.Installing, fmt.Sprintf(format, args...))
}

func (s *system) progress(step string, done, total int64) {
	s.step("%s: %d%%", step, done*10/max(total, 1)*10)
}

// install does everything that can fail without the disk first.
func (s *system) install(ctx context.Context, job *setup.Job) (advice string, err error) {
	a := job.Assignment
	installer := s.Installer
	if inventory, err := s.Agent.Inventory(); err != nil {
		return "", err
	} else if (&setup.Machine{Enrollment: api.Enrollment{Inventory: *inventory}}).Disk(a.Disk) == nil {
		return "", fmt.Errorf("cannot install to %s: the machine has no such disk", a.Disk)
	}
	if !s.Agent.Boot.Contained() {
		if err := setClock(a.Time); err != nil {
			s.Agent.Log.Warn("cannot set the clock", "error", err)
		}
	}
	if err := s.checkNetwork(ctx, a); err != nil {
		return "", err
	}
	installer.Depot = s.path("depot")
	if a.Release != s.release.Digest {
		installer.Depot = s.path("download")
		defer os.RemoveAll(installer.Depot)
		if err := s.download(ctx, job, installer.Depot); err != nil {
			return "", err
		}
	}
	installer.Fetch = func(ctx context.Context, _ *api.Assignment, _ *client.Client) (*updater.Source, error) {
		return s.source(ctx, installer.Depot, a.Release)
	}
	installer.Backup = func(context.Context, *api.Assignment, *client.Client) (string, []byte, error) {
		roots, _ := certificate.ParseChain([]byte(a.Root)) // the grant has exactly one
		_, err := backup.Open(bytes.NewReader(job.Backup), int64(len(job.Backup)), roots[0])
		return backup.PathOf(linux.ControlDir, backup.FromSeed), job.Backup, err
	}
	s.step("preparing %s", a.Disk)
	return installer.Install(ctx, job.Keys, a, nil,
		func(done, total int64) { s.progress("writing the disk", done, total) })
}

// checkNetwork verifies that the controller's address is free and, for a remote site, that its network reaches the hub.
// A first controller's network has no trial.
func (s *system) checkNetwork(ctx context.Context, a *api.Assignment) error {
	s.step("testing the network")
	if address, _ := setup.AddressOf(&a.Config, a.Controllers[0]); address.IsValid() {
		if err := s.network.checkFree(ctx, address); err != nil {
			return fmt.Errorf("%w; turn that off, or give the site another address", err)
		}
	}
	if a.Fleet == nil {
		return nil
	}
	s.changeNetwork(ctx, setup.NetworkOf(&a.Config))
	for deadline := time.Now().Add(hubTimeout); ; {
		err := fleet.Probe(ctx, a.Fleet, s.network.route())
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || !sleep.For(ctx, 2*time.Second) {
			return fmt.Errorf("cannot use the site's network: %w; the disk is unchanged: correct the address, the "+
				"gateway, the name servers or the proxy", err)
		}
	}
}

// changeNetwork applies a configuration, and waits until the addresses and routes of the previous one are gone.
func (s *system) changeNetwork(ctx context.Context, c *spec.Config) {
	if s.network.current.Load() == c {
		return
	}
	s.network.apply(ctx, c)
	sleep.For(ctx, 5*time.Second) // systemd-networkd reports no completion
	select {
	case s.redial <- struct{}{}:
	default:
	}
}

// openRelease returns a release whose signature the keys of the running image accept. transport may be nil.
func (s *system) openRelease(
	ctx context.Context, location string, digest images.Digest, transport http.RoundTripper,
) (*depot.Release, io.Closer, error) {
	keys, err := linux.ReleaseKeys(s.Machine.Root)
	if err != nil {
		return nil, nil, err
	}
	from, err := depot.Open(ctx, location, depot.Options{Transport: transport})
	if err != nil {
		return nil, nil, err
	}
	found, err := from.Get(ctx, string(digest))
	if err == nil {
		_, err = release.Verify(found.Bundle, release.Policy{Keys: keys, Force: true})
	}
	if err != nil {
		return nil, nil, errors.Join(err, from.Close())
	}
	return found, from, nil
}

func (s *system) source(ctx context.Context, dir string, digest images.Digest) (*updater.Source, error) {
	found, closer, err := s.openRelease(ctx, "oci:"+dir, digest, nil)
	if err != nil {
		return nil, err
	}
	return &updater.Source{
		Manifest: digest, Release: *found.Document, Close: closer.Close,
		Open: func(ctx context.Context, kind images.Kind) (io.ReadCloser, error) {
			content, _, err := found.Content(ctx, kind)
			return content, err
		},
	}, nil
}

// download copies the granted release from the hub into memory.
func (s *system) download(ctx context.Context, job *setup.Job, dir string) error {
	a := job.Assignment
	name := a.Repository + " " + string(job.Version)
	if s.settings.Charter == nil {
		return fmt.Errorf("cannot install %s: the medium has %s; boot one with that release", name, s.release.Ref())
	}
	s.step("downloading %s", name)
	hub := s.server.HubClient(s.network.route())
	defer hub.Close()
	found, closer, err := s.openRelease(ctx, "docker://"+link.Host+"/"+a.Repository, a.Release, hub.Transport())
	if err != nil {
		return fmt.Errorf("cannot download %s: %w; see roost fleet release list", name, err)
	}
	defer closer.Close()
	if d := found.Document; d.Name != a.Repository || d.Version != job.Version ||
		d.Architecture != s.release.Architecture {
		return fmt.Errorf("cannot download %s: the hub offers %s %s for %s", name, d.Name, d.Version, d.Architecture)
	}
	to, err := depot.Open(ctx, "oci:"+dir, depot.Options{Create: true})
	if err != nil {
		return err
	}
	defer to.Close()
	_, err = depot.Copy(ctx, found, to, depot.CopyOptions{
		Progress: func(p depot.Progress) { s.progress("downloading "+name, p.Done, p.Total) },
	})
	return err
}

// setClock takes the operator's time if the clock is far off and no time server has set it. Certificates of the site's
// components start with this clock.
func setClock(now time.Time) error {
	if state, _ := unix.Adjtimex(&unix.Timex{}); state != unix.TIME_ERROR || time.Since(now).Abs() < 15*time.Minute {
		return nil
	}
	if err := unix.Settimeofday(new(unix.NsecToTimeval(now.UnixNano()))); err != nil {
		return err
	}
	rtc, err := os.Open("/dev/rtc0")
	if err != nil {
		return err
	}
	defer rtc.Close()
	now = now.UTC()
	return unix.IoctlSetRTCTime(int(rtc.Fd()), &unix.RTCTime{
		Sec: int32(now.Second()), Min: int32(now.Minute()), Hour: int32(now.Hour()), Mday: int32(now.Day()),
		Mon: int32(now.Month() - 1), Year: int32(now.Year() - 1900),
	})
}
