package builder

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"roost/builder/recipe"
	"roost/images"
	"roost/images/keys"
	"roost/images/uki"
	"roost/images/uki/authenticode"
)

// signAddons returns the kernel add-ons of a recipe with their signed files.
func signAddons(r *recipe.Recipe, set *keys.Set) (images.Addons, error) {
	addons := slices.Clone(r.Kernel.Addons)
	for i, a := range addons {
		signer, cert := set.SecureBootDB()
		file, err := uki.Addon(r.Architecture, strings.Join(a.Arguments, " "))
		if err == nil {
			addons[i].File, err = authenticode.Sign(file, signer, cert)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot build kernel add-on %s: %w", a.Name, err)
		}
	}
	return addons, nil
}

// verifyAddons checks the Secure Boot signatures of a release's add-ons.
func verifyAddons(addons images.Addons, cert *x509.Certificate) error {
	for _, a := range addons {
		if err := authenticode.Verify(a.File, cert); err != nil {
			return fmt.Errorf("kernel add-on %s: %w", a.Name, err)
		}
	}
	return nil
}
