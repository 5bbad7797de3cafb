package replacement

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
	"roost/appliance/command/ledger"
	"roost/appliance/command/recovery"
	"roost/appliance/setup"
)

// Directly replaces the host of the site that a recovery kit or a directory describes. The address of the spare may be
// empty.
func (r *Replacement) Directly(c *cobra.Command, path, address string) (err error) {
	r.begin(c)
	r.lost, err = recovery.OpenSite(c, path, r.Options.RootKey)
	if err != nil {
		return err
	}
	if _, err := r.lost.ContextPath(); err != nil {
		return err
	}
	r.grants, err = r.lost.ReadGrants()
	if err != nil {
		return err
	}
	if r.grants.Replacement.Pending && r.lost.AsOf.IsZero() {
		r.lost.AsOf = r.grants.Replacement.AsOf
	}
	file := r.lost.File
	r.name = file.Name
	r.Root = r.lost.Root
	r.rootKey = r.lost.Key
	r.checkDown = func(ctx context.Context) error {
		name, _ := r.lost.Users.LinkedName(ctx, file) // the hub may be unreachable
		if name != "" || responds(ctx, r.lost.Context()) {
			return fmt.Errorf("cannot replace the host of site %s: it is running; turn it off first", file.Name)
		}
		return nil
	}
	r.Connect = func(context.Context) (*client.Client, error) { return r.locate(r.lost.Context()).Client() }
	u, _ := url.Parse(file.Controller) // validated
	once := r.Options
	once.Wait = cli.Wait{}
	err = r.install(c.Context(), func(context.Context) (*setup.Client, error) {
		return once.Dial(c, cmp.Or(address, u.Host), r.rootKey)
	})
	if err == nil {
		err = r.lost.Admit(c.Context(), c.ErrOrStderr(), r.locate)
	}
	if err != nil {
		return err
	}
	return r.finish(c.Context())
}

// locate changes a context so that it finds the spare, and refuses its predecessors.
func (r *Replacement) locate(next *client.Context) *client.Context {
	next.Retired = ledger.SortedDigests(next.Retired, r.grants.Replacement.Retired)
	if r.backup != nil {
		next.Controllers = append(next.Controllers, r.backup.Controllers...)
	}
	next.Controllers = slices.Compact(slices.Sorted(slices.Values(next.Controllers)))
	return next
}

// responds reports whether a controller of a site responds, even with an error.
func responds(ctx context.Context, own *client.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	site, err := own.Client()
	if err == nil {
		defer site.Close()
		_, err = site.Site(ctx)
	}
	_, refused := errors.AsType[*api.Problem](err)
	return err == nil || refused
}
