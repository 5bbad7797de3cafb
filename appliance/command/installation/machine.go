package installation

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/follow"
	"roost/appliance/setup"
	"roost/appliance/trust"
)

// Options select a waiting machine, and approve its installation. They are the flags of roost site install.
type Options struct {
	Fingerprint, Code, Disk, NIC string
	RootKey, RecoveryKey         string
	Wipe, Yes, Again, Force      bool
	Wait                         cli.Wait

	runs func(context.Context) bool // reports whether an earlier installation has finished; may be nil
}

// errRuns ends the wait for a machine that was restarting from its disk.
var errRuns = errors.New("the site is running")

// assign returns the file of a new site for a machine, and the machine's assignment.
func (o *Options) assign(machine *setup.Machine, site *trust.SiteFile) (*trust.SiteFile, *api.Assignment, error) {
	file, err := machine.Bind(site, o.NIC)
	if err = cmp.Or(err, machine.CheckComponents(&site.Config)); err != nil {
		return nil, nil, err
	}
	file.First.Disk = cmp.Or(o.Disk, file.First.Disk)
	file.First.Wipe = o.Wipe || file.First.Wipe
	file.Config.SetDefaults()
	a, err := machine.Assign(file)
	return file, a, err
}

// Await calls try until it succeeds, or only once without --wait. After a timeout, it returns the last error of try.
func (o *Options) Await(c *cobra.Command, try func(context.Context) error) error {
	if !o.Wait.On {
		return try(c.Context())
	}
	var last error
	options := follow.Options{Timeout: o.Wait.Timeout, MinPause: 2 * time.Second}
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		if last != nil && o.runs != nil && o.runs(ctx) {
			return follow.Failed(errRuns), nil
		}
		err := try(ctx)
		if err == nil || api.Denied.In(err) {
			return follow.Progress{Done: true}, err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		return follow.Step("Waiting for the machine. Boot it from the medium."), nil
	})
	if follow.TimedOut(err) {
		return cmp.Or(last, err)
	}
	return err
}

// Dial connects directly to the machine at an address, verifies --machine, and asks for the code if it is needed.
func (o *Options) Dial(c *cobra.Command, address string, key *ecdsa.PrivateKey) (out *setup.Client, err error) {
	address, _, _ = strings.Cut(strings.TrimPrefix(address, "https://"), "/") // the screen shows a prefix length
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), strconv.Itoa(api.Port))
	}
	dialer := net.Dialer{Timeout: 5 * time.Second}
	err = o.Await(c, func(ctx context.Context) (err error) {
		out, err = setup.Dial(ctx, func(ctx context.Context) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		}, key)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w; boot it from the medium, and give the address on its screen or add --wait", err)
	}
	if words := setup.Fingerprint(out.Key); cmp.Or(o.Fingerprint, words) != words {
		return nil, fmt.Errorf("cannot use the machine at %s: its fingerprint is %q; compare that with the screen",
			address, words)
	}
	out.Code = o.Code
	if _, err = out.Status(c.Context()); errors.Is(err, setup.ErrCode) && o.Code == "" && cli.Terminal(c) != nil {
		out.Code = cli.Ask(c, "Code on the machine's screen:")
		_, err = out.Status(c.Context())
	}
	if errors.Is(err, setup.ErrCode) && out.Code == "" {
		err = fmt.Errorf("%w; add --code", err)
	} else if errors.Is(err, setup.ErrCode) {
		err = fmt.Errorf("cannot use the machine at %s: the code is wrong; compare it with the screen", address)
	}
	return out, err
}
