package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/installation"
	"roost/appliance/hub/hubclient"
	"roost/appliance/setup"
	"roost/appliance/trust"
)

const recoveryWarning = `
Warning: A stolen or copied disk makes the same request, with the same fingerprint.
Its holder would get all data of the host. Continue only if you know where the machine is, and why it has changed.
`

// hostRecovery is one run of roost host recover.
type hostRecovery struct {
	c                             *cobra.Command
	root                          rootFlags
	name, address, words, keyFile string
	keys                          []string // contents of keyFile
	dry, yes                      bool
	format                        *string
}

func hostRecoverCommand() *cobra.Command {
	r := &hostRecovery{c: &cobra.Command{
		Use: "recover HOST", Short: "Send the recovery key to a host whose TPM does not open its disk",
		Long: "Send the recovery key to a host that cannot unseal its state partition. The host then starts, and seals " +
			"a new key if it has a TPM and Secure Boot.\n\n" +
			"By default the site sends its copy of the key. If the site is down, name the root key: this computer then " +
			"connects to the host, directly or through the hub, and decrypts the copy in its LUKS header.",
		Example: "  roost host recover worker-0\n  roost host recover controller-0 --root-key root.key\n" +
			"  roost host recover controller-0 --site hub:harbor --recovery-key recovery.key",
		Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeHosts),
	}}
	c := r.c
	f := r.c.Flags()
	r.format = cli.WideFlag(c)
	r.root.define(c)
	f.StringVar(&r.keyFile, "key-file", "", "file with the output of roost host recovery-key")
	f.StringVar(&r.address, "address", "", "IP address on the host's screen (default: its last ones)")
	f.StringVar(&r.words, "machine", "", "fingerprint that the host must have, as on its screen")
	f.BoolVar(&r.dry, "dry-run", false, "only show the machine, and why it is sealed")
	f.BoolVar(&r.yes, "yes", false, "do not ask for confirmation")
	c.MarkFlagsMutuallyExclusive("root-key", "recovery-key", "key-file")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if r.keyFile != "" {
			var saved string
			r.keys, saved, err = readRecoveryKeys(r.keyFile)
			if err != nil {
				return err
			}
			r.words = cmp.Or(r.words, saved)
		}
		r.name = args[0]
		if r.words != "" {
			r.words, err = setup.ParseFingerprint(r.words)
			if err != nil {
				return cli.Usage(c, err)
			}
		} else if r.keyFile != "" && !r.dry {
			return cli.Usage(c, errors.New("the file has no fingerprint, so any machine could get the key; "+
				"add --machine with the one on the sealed host's screen"))
		}
		if r.root.given() || r.keyFile != "" {
			return r.directly()
		}
		return r.throughSite()
	}
	return c
}

// approve shows the machine, and calls send if the user confirms.
func (r *hostRecovery) approve(h *api.SealedHost, send func() error) error {
	if r.words != "" && r.words != h.Fingerprint {
		return fmt.Errorf("cannot recover host %s: the machine at %s has another fingerprint", r.name, h.Address)
	}
	shown := *h
	shown.Escrow = nil
	t := cli.Table{Head: []string{"FIELD", "VALUE"}, Value: shown, Rows: [][]string{
		{"host", h.Name}, {"cause", h.Reason}, {"machine", dash(h.Model)}, {"serial", dash(h.Serial)},
		{"Secure Boot", h.SecureBoot}, {"address", h.Address}, {"fingerprint", h.Fingerprint},
	}}
	if err := t.Print(r.c.OutOrStdout(), *r.format); err != nil {
		return err
	}
	fmt.Fprint(r.c.ErrOrStderr(), recoveryWarning)
	if r.dry {
		return nil
	}
	if err := cli.Confirm(r.c, r.yes, "Send the recovery key?"); err != nil {
		return err
	}
	if err := send(); err != nil {
		return err
	}
	fmt.Fprintf(r.c.ErrOrStderr(), "Host %s has opened its state partition, and is starting.\n", r.name)
	return nil
}

func (r *hostRecovery) throughSite() error {
	site, err := connect(r.c)
	var h *api.SealedHost
	if err == nil {
		h, err = site.Recover(r.c.Context(), r.name, api.RecoverRequest{Address: r.address, DryRun: true})
	}
	if err == nil {
		err = r.approve(h, func() error {
			_, err := site.Recover(r.c.Context(), r.name, api.RecoverRequest{Address: h.Address})
			return err
		})
	}
	_, answered := errors.AsType[*api.Problem](err)
	if api.Busy.In(err) || err != nil && h == nil && !answered {
		return fmt.Errorf("%w\nIf the site is down, add --root-key, or --recovery-key for a site whose root key the "+
			"fleet keeps", err)
	}
	return err
}

func (r *hostRecovery) directly() error {
	ctx := r.c.Context()
	own, err := r.root.context(r.c)
	if err != nil {
		return err
	}
	keysFor, err := r.keySource(own)
	if err != nil {
		return err
	}
	addresses, err := r.addresses(ctx, own)
	if err != nil {
		return err
	}
	var machine *setup.Client
	var h *api.SealedHost
	if own.Call != nil && r.address == "" {
		var hub *hubclient.Client
		hub, err = connectHub(r.c)
		if err != nil {
			return err
		}
		defer hub.Close()
		machine, h, err = r.call(ctx, hub, own.Site)
	} else {
		machine, h, err = r.dial(ctx, addresses)
	}
	if err != nil {
		return err
	}
	defer machine.Close()
	keys, err := keysFor(h, machine.Key)
	if err != nil {
		return err
	}
	return r.approve(h, func() error { return machine.Unseal(ctx, keys) })
}

// keySource returns a function that selects the keys for a machine with an identity.
func (r *hostRecovery) keySource(own *client.Context) (func(*api.SealedHost, string) ([]string, error), error) {
	if r.keyFile != "" {
		return func(*api.SealedHost, string) ([]string, error) { return r.keys, nil }, nil
	}
	root, err := r.root.open(r.c, own)
	return func(h *api.SealedHost, identity string) ([]string, error) {
		escrow, err := trust.OpenEscrow(h.Escrow, root)
		if err == nil && (escrow.Name != r.name || escrow.Identity != identity) {
			return nil, fmt.Errorf("cannot trust the machine at %s: it asks for the key of another disk", h.Address)
		}
		return escrow.Keys, err
	}, err
}

// addresses returns where the host may wait. If the site responds, it must still have the host, and not see it running.
func (r *hostRecovery) addresses(ctx context.Context, own *client.Context) (list []string, err error) {
	site, err := own.Client()
	if err != nil {
		return nil, err
	}
	defer site.Close()
	stale := false
	site.OnStale(func() { stale = true })
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	switch h, err := site.Host(ctx, r.name); {
	case api.NotFound.In(err):
		return nil, err
	case err == nil && !stale && h.Availability != api.Offline:
		return nil, fmt.Errorf("cannot recover host %s: it is %s, so its state partition is open", h.Name,
			h.Availability)
	case r.address != "":
		return []string{r.address}, nil
	case err == nil:
		list = h.Addresses
	}
	for _, controller := range append([]string{own.URL}, own.Controllers...) {
		if u, err := url.Parse(controller); err == nil && !slices.Contains(list, u.Host) {
			list = append(list, u.Host)
		}
	}
	return list, nil
}

func (r *hostRecovery) dial(ctx context.Context, addresses []string) (*setup.Client, *api.SealedHost, error) {
	var errs []error
	for _, address := range addresses {
		machine, err := setup.DialSealed(ctx, address)
		if err == nil {
			var h *api.SealedHost
			h, err = machine.Sealed(ctx)
			if err == nil && h.Name == r.name {
				h.Address = address
				return machine, h, nil
			}
			machine.Close()
			if err == nil {
				err = errors.New("this is host " + h.Name)
			}
		}
		errs = append(errs, fmt.Errorf("  %s: %v", address, err))
	}
	return nil, nil, fmt.Errorf("cannot find host %s; check that it is on, and add --address with the one on its "+
		"screen\n%w", r.name, errors.Join(errs...))
}

func (r *hostRecovery) call(
	ctx context.Context, hub *hubclient.Client, site string,
) (*setup.Client, *api.SealedHost, error) {
	found, err := hubclient.List[api.WaitingMachine](ctx, hub, "/v1/machines", nil)
	if err != nil {
		return nil, nil, err
	}
	found = slices.DeleteFunc(found, func(m api.WaitingMachine) bool {
		return m.Site != site || m.Sealed != r.name || r.words != "" && r.words != setup.Fingerprint(m.Key)
	})
	switch {
	case len(found) == 0:
		return nil, nil, fmt.Errorf("cannot find host %s: it does not wait at the hub, as only controllers do; see "+
			"roost fleet machines", r.name)
	case len(found) > 1:
		return nil, nil, fmt.Errorf("cannot choose a machine: %d claim to be host %s; select one with --machine",
			len(found), r.name)
	}
	machine, err := installation.CallMachine(ctx, hub, site, setup.Fingerprint(found[0].Key))
	if err != nil {
		return nil, nil, err
	}
	h, err := machine.Sealed(ctx)
	if err == nil {
		h.Address = api.Sanitize(found[0].Source, 64)
	}
	return machine, h, err
}
