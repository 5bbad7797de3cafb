// Package installation makes a machine that has booted a medium the first controller of a site, directly or through a
// hub.
//
// Promises: the CA of a controller is recorded before the machine gets its grant; a repeated command completes an
// interrupted one; after a power cut, only the approved disk is installed again.
package installation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
	"roost/appliance/setup"
	"roost/appliance/trust"
	"roost/images"
)

const (
	// RestartTimeout is how long neither a machine nor its site may respond. Some servers test their memory for long.
	RestartTimeout = 30 * time.Minute
	maxRestarts    = 5
)

// Installation makes a waiting machine the first controller of a site.
type Installation struct {
	Machine *setup.Client
	Root    *trust.Authority
	Log     *Log
	Resumes bool // an interrupted command has sent a grant

	// Assign returns the assignment for the machine, and the version of its release.
	Assign func(*setup.Machine) (*api.Assignment, images.Version, error)
	// Approve asks the operator, once.
	Approve func(*setup.Machine, *api.Assignment) error
	// Record durably notes the CA that is about to be certified, and retires those of earlier attempts in the
	// assignment. It returns the backup to start from, or nil.
	Record func(context.Context, *setup.Machine, *api.Assignment) (backup []byte, err error)
	// Connect returns a client of the installed site.
	Connect func(context.Context) (*client.Client, error)
}

// Log prints the messages of one installation.
type Log struct {
	Writer io.Writer
	prefix string
}

// Print prints a line, unless it is empty.
func (l *Log) Print(line string) {
	if line != "" {
		fmt.Fprintln(l.Writer, l.prefix+cli.Printable(line))
	}
}

// ErrRestarted reports that a machine has lost its installation, as in a power cut.
var ErrRestarted = errors.New("the machine has restarted before the installation was complete")

// Run returns when the controller is in service. After a power cut, it installs the same machine and disk again.
func (i *Installation) Run(ctx context.Context) error {
	if s, _ := i.Machine.Status(ctx); i.Resumes && (s.State == setup.Installing || s.State == setup.Installed) {
		err := i.await(ctx, &api.Assignment{Site: i.Root.Site(), Host: s.Host})
		if !errors.Is(err, ErrRestarted) {
			return err
		}
	}
	var approved *api.Disk
	for range maxRestarts {
		m, err := i.Machine.Machine(ctx)
		if err != nil {
			return err
		}
		if m.Root != "" && m.Root != images.DigestOf(i.Root.Root().Raw) {
			return errors.New("cannot use the machine: it has booted the medium of another site")
		}
		a, version, err := i.Assign(m)
		if err != nil {
			return fmt.Errorf("%w\n\n%s", err, strings.TrimSpace(DescribeMachine(m, i.Machine.Key)))
		}
		disk := m.Disk(a.Disk)
		if approved == nil {
			err = i.Approve(m, a)
		} else if cmp.Or(disk.ID, disk.Path) != cmp.Or(approved.ID, approved.Path) || disk.Size != approved.Size {
			err = fmt.Errorf("cannot continue: %w, and its disks have changed; repeat the command", ErrRestarted)
		}
		request := &setup.Request{Version: version}
		approved = disk
		if err == nil {
			request.Backup, err = i.Record(ctx, m, a)
		}
		if err == nil {
			request.Grant, err = m.Sign(a, i.Root)
		}
		if err != nil {
			return err
		}
		if refusal, ok := errors.AsType[*api.Problem](i.Machine.Install(ctx, request)); ok {
			return refusal // after any other error, the machine's status shows whether the request has arrived
		}
		if err := i.await(ctx, a); !errors.Is(err, ErrRestarted) {
			return err
		}
		i.Log.Print("The machine has restarted; installing it again.")
	}
	return fmt.Errorf("cannot install: %w, %d times; check its power supply and its screen", ErrRestarted, maxRestarts)
}

// await prints the machine's progress until its site has it in service.
func (i *Installation) await(ctx context.Context, a *api.Assignment) error {
	options := follow.Options{
		Subject:  "the installation of site " + a.Site,
		Hint:     "repeat the command to complete it",
		MinPause: time.Second,
	}
	seen := time.Now()
	return follow.Until(ctx, i.Log.Writer, options, func(ctx context.Context) (follow.Progress, error) {
		status, err := i.Machine.Status(ctx)
		if err != nil || status.State == setup.Occupied {
			return i.pollSite(ctx, a, time.Since(seen)), nil
		}
		seen = time.Now()
		switch {
		case status.Host != a.Host:
			return follow.Failed(ErrRestarted), nil
		case status.State == setup.Failed:
			return follow.Failed(errors.New(status.Detail)), nil
		case status.State == setup.Installed:
			return i.step(strings.TrimSuffix("restarting from the disk; "+status.Detail, "; ")), nil
		}
		return i.step(status.Detail), nil
	})
}

// pollSite looks for the site of a machine whose installer has been silent for some time. That is expected while it
// restarts, and is no outage.
func (i *Installation) pollSite(ctx context.Context, a *api.Assignment, silence time.Duration) follow.Progress {
	err := InService(ctx, i.Connect, a.Host)
	switch {
	case err == nil:
		return follow.Progress{Done: true}
	case silence > RestartTimeout:
		return follow.Failed(fmt.Errorf("cannot reach site %s after its installation: %w; look at the machine's screen",
			a.Site, err))
	case silence > 3*time.Minute:
		return i.step("neither the machine nor its site responds yet; look at its screen")
	case silence > 10*time.Second:
		return i.step("waiting for the machine")
	}
	return follow.Progress{}
}

func (i *Installation) step(text string) follow.Progress {
	if text == "" {
		return follow.Progress{}
	}
	return follow.Step(i.Log.prefix + text)
}

// InService returns an error unless a site responds and has a host in service: the one with an ID, or any.
func InService(ctx context.Context, connect func(context.Context) (*client.Client, error), id string) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	site, err := connect(ctx)
	if err != nil {
		return err
	}
	defer site.Close()
	hosts, _, err := site.Hosts(ctx)
	if api.Denied.In(err) { // the root key may not list hosts, but the site has responded
		return nil
	}
	serves := func(h api.Host) bool { return h.Phase == api.InService && cmp.Or(id, h.ID) == h.ID }
	if err == nil && !slices.ContainsFunc(hosts, serves) {
		return errors.New("its controller has not reported yet")
	}
	return err
}
