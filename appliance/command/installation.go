package command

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
	"roost/images/bytesize"
)

const (
	// restartTimeout is how long neither a machine nor its site may respond. Some servers test their memory for long.
	restartTimeout = 30 * time.Minute
	maxRestarts    = 5
)

// installation makes a waiting machine the first controller of a site.
type installation struct {
	machine *setup.Client
	root    *trust.Authority
	log     *progressLog
	resumes bool // an interrupted command has sent a grant

	// assign returns the assignment for the machine, and the version of its release.
	assign func(*setup.Machine) (*api.Assignment, images.Version, error)
	// approve asks the operator, once.
	approve func(*setup.Machine, *api.Assignment) error
	// record durably notes the CA that is about to be certified, and retires those of earlier attempts in the
	// assignment. It returns the backup to start from, or nil.
	record func(context.Context, *setup.Machine, *api.Assignment) (backup []byte, err error)
	// connect returns a client of the installed site.
	connect func(context.Context) (*client.Client, error)
}

// progressLog prints the messages of one installation.
type progressLog struct {
	w      io.Writer
	prefix string
}

func (l *progressLog) print(line string) {
	if line != "" {
		fmt.Fprintln(l.w, l.prefix+cli.Printable(line))
	}
}

var errRestarted = errors.New("the machine has restarted before the installation was complete")

// run returns when the controller is in service. After a power cut, it installs the same machine and disk again.
func (i *installation) run(ctx context.Context) error {
	if s, _ := i.machine.Status(ctx); i.resumes && (s.State == setup.Installing || s.State == setup.Installed) {
		err := i.await(ctx, &api.Assignment{Site: i.root.Site(), Host: s.Host})
		if !errors.Is(err, errRestarted) {
			return err
		}
	}
	var approved *api.Disk
	for range maxRestarts {
		m, err := i.machine.Machine(ctx)
		if err != nil {
			return err
		}
		if m.Root != "" && m.Root != images.DigestOf(i.root.Root().Raw) {
			return errors.New("cannot use the machine: it has booted the medium of another site")
		}
		a, version, err := i.assign(m)
		if err != nil {
			return fmt.Errorf("%w\n\n%s", err, strings.TrimSpace(describeMachine(m, i.machine.Key)))
		}
		disk := m.Disk(a.Disk)
		if approved == nil {
			err = i.approve(m, a)
		} else if cmp.Or(disk.ID, disk.Path) != cmp.Or(approved.ID, approved.Path) || disk.Size != approved.Size {
			err = fmt.Errorf("cannot continue: %w, and its disks have changed; repeat the command", errRestarted)
		}
		request := &setup.Request{Version: version}
		if approved = disk; err == nil {
			request.Backup, err = i.record(ctx, m, a)
		}
		if err == nil {
			request.Grant, err = m.Sign(a, i.root)
		}
		if err != nil {
			return err
		}
		if refusal, ok := errors.AsType[*api.Problem](i.machine.Install(ctx, request)); ok {
			return refusal // after any other error, the machine's status shows whether the request has arrived
		}
		if err := i.await(ctx, a); !errors.Is(err, errRestarted) {
			return err
		}
		i.log.print("The machine has restarted; installing it again.")
	}
	return fmt.Errorf("cannot install: %w, %d times; check its power supply and its screen", errRestarted, maxRestarts)
}

// await prints the machine's progress until its site has it in service.
func (i *installation) await(ctx context.Context, a *api.Assignment) error {
	options := follow.Options{
		Subject:  "the installation of site " + a.Site,
		Hint:     "repeat the command to complete it",
		MinPause: time.Second,
	}
	seen := time.Now()
	return follow.Until(ctx, i.log.w, options, func(ctx context.Context) (follow.Progress, error) {
		status, err := i.machine.Status(ctx)
		if err != nil || status.State == setup.Occupied {
			return i.pollSite(ctx, a, time.Since(seen)), nil
		}
		seen = time.Now()
		switch {
		case status.Host != a.Host:
			return follow.Failed(errRestarted), nil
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
func (i *installation) pollSite(ctx context.Context, a *api.Assignment, silence time.Duration) follow.Progress {
	err := inService(ctx, i.connect, a.Host)
	switch {
	case err == nil:
		return follow.Progress{Done: true}
	case silence > restartTimeout:
		return follow.Failed(fmt.Errorf("cannot reach site %s after its installation: %w; look at the machine's screen",
			a.Site, err))
	case silence > 3*time.Minute:
		return i.step("neither the machine nor its site responds yet; look at its screen")
	case silence > 10*time.Second:
		return i.step("waiting for the machine")
	}
	return follow.Progress{}
}

func (i *installation) step(text string) follow.Progress {
	if text == "" {
		return follow.Progress{}
	}
	return follow.Step(i.log.prefix + text)
}

// inService returns an error unless a site responds and has a host in service: the one with an ID, or any.
func inService(ctx context.Context, connect func(context.Context) (*client.Client, error), id string) error {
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

// describeMachine lists the facts by which an operator recognizes a machine, and selects its disk and its NIC.
func describeMachine(m *setup.Machine, key string) string {
	var b strings.Builder
	row := func(name string, values ...string) {
		values = slices.DeleteFunc(values, func(v string) bool { return strings.TrimSpace(v) == "" })
		fmt.Fprintf(&b, "%-12s %s\n", name, api.Sanitize(strings.Join(values, ", "), 500))
	}
	i := &m.Enrollment.Inventory
	row("Machine", i.System.Vendor+" "+i.System.Product, i.System.Serial, bytesize.Binary(i.Memory)+" of memory",
		"Secure Boot "+cmp.Or(i.Firmware.SecureBoot, "unknown"))
	row("Fingerprint", setup.Fingerprint(key))
	row("Medium", m.Release.Ref().String())
	for _, d := range i.Disks {
		contents := cmp.Or(strings.Join(m.Contents[d.Path], "; "), "no known data")
		row("Disk", cmp.Or(d.ID, d.Path), d.Model, bytesize.Binary(d.Size), contents)
	}
	for _, nic := range i.NICs {
		state := "no link"
		if at := slices.IndexFunc(m.Uplinks, func(u setup.Uplink) bool { return u.Name == nic.Name }); at >= 0 {
			state = cmp.Or(strings.Join(m.Uplinks[at].Addresses, ", "), "no address")
		}
		row("NIC", nic.Name, nic.MAC, state)
	}
	return b.String()
}

// describeAssignment states what an installation does, with the warnings that the operator should see first.
func describeAssignment(m *setup.Machine, a *api.Assignment) string {
	text := fmt.Sprintf("It becomes %s of site %s, at %s. Disk %s will be erased.\n", a.Name, a.Site,
		a.Controllers[0], cli.Printable(a.Disk))
	if f := m.Enrollment.Inventory.Firmware; a.Config.EncryptsDisks() && (f.TPM != "2" || f.SecureBoot != "enabled") {
		text += "Warning: The disk cannot be encrypted, because that needs a TPM 2.0 and Secure Boot.\n"
	}
	if a.Config.Ceph != nil {
		for _, d := range a.Config.Ceph.On(a.Name) {
			if m.Disk(d.Path) == nil {
				text += "Warning: The machine has no disk " + cli.Printable(d.Path) + " for Ceph.\n"
			} else if d.Wipe {
				text += "Ceph will erase disk " + cli.Printable(d.Path) + ".\n"
			}
		}
	}
	if len(m.Controllers) > 0 && !slices.Contains(m.Controllers, a.Controllers[0]) {
		text += "Warning: The medium has another address of the site. Create a new one for further hosts.\n"
	}
	if off := time.Since(m.Time).Abs(); off > 15*time.Minute {
		text += fmt.Sprintf("Warning: Its clock shows %s. Without a time server, it takes this computer's time.\n",
			m.Time.Local().Format("2006-01-02 15:04"))
	}
	return text
}
