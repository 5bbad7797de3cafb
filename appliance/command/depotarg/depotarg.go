// Package depotarg opens the release that a DEPOT argument names, and adds the next step to its errors. The builder,
// the lab and the site commands share it.
package depotarg

import (
	"errors"
	"fmt"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/spf13/cobra"

	"roost/images/depot"
)

// WithRelease opens one release of a depot and calls do with it. Registry credentials come from docker login.
func WithRelease(c *cobra.Command, ref, selector string, do func(r *depot.Release) error) error {
	d, err := depot.Open(c.Context(), ref, depot.Options{Keychain: authn.DefaultKeychain})
	if err != nil {
		return err
	}
	defer d.Close()
	r, err := d.Get(c.Context(), selector)
	if errors.Is(err, depot.ErrNotFound) && !errors.Is(err, depot.ErrIncomplete) {
		all := d.Reference()
		all.Name = ""
		all.Version = ""
		all.Digest = ""
		return fmt.Errorf("%w; roost release list %s lists the releases", err, all)
	}
	if err == nil {
		if err = do(r); err != nil && len(r.Bundle.Signatures) == 0 {
			err = fmt.Errorf("%w; it has no signature, which other tools do not copy: use roost release copy", err)
		}
	}
	if errors.Is(err, depot.ErrCorrupt) || errors.Is(err, depot.ErrIncomplete) {
		return fmt.Errorf("%w: the depot is damaged; rebuild the release into an empty depot, or use another copy", err)
	}
	return err
}
