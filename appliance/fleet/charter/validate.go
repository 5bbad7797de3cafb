package charter

import (
	"cmp"
	"crypto/ecdsa"
	"errors"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

const (
	maxURLs   = 4
	maxAdmins = 20
	maxPeople = 500  // each can become an entry of a site's record
	maxVMs    = 1000 // of all people together

	maxRecoveryKeys = 4 // each adds to every admission

	maxChanges  = 1000 // keys whose last change is remembered
	maxKeyBytes = 64
)

// CheckName validates the name of a fleet, a site or a group. Such a name is also safe in paths and host names.
func CheckName(what, name string) error {
	if name == "" || spec.CheckName(name) != nil {
		return fmt.Errorf("cannot use %.70q as the name of a %s: want up to 63 of a-z, 0-9 and inner hyphens", name, what)
	}
	return nil
}

func validateCharter(c *api.Charter) (hubKey *ecdsa.PublicKey, err error) {
	if len(c.URLs) == 0 || len(c.URLs) > maxURLs || len(c.Admins) == 0 || len(c.Admins) > maxAdmins {
		return nil, fmt.Errorf("want 1 to %d URLs and 1 to %d admins", maxURLs, maxAdmins)
	}
	errs := []error{CheckName("fleet", c.Name), validatePeople(c.Admins)}
	for _, base := range c.URLs {
		errs = append(errs, CheckURL(base))
	}
	for _, a := range c.Admins {
		if a.Role != "admin" || len(a.Groups) > 0 {
			errs = append(errs, fmt.Errorf("%s must be an admin of all groups", a.Name))
		}
	}
	if len(c.RecoveryKeys) > maxRecoveryKeys {
		errs = append(errs, fmt.Errorf("want at most %d recovery keys", maxRecoveryKeys))
	}
	hubKey, err = trust.ReadKey(c.HubKey)
	return hubKey, errors.Join(append(errs, err)...)
}

func validatePeople(people []api.Person) error {
	if len(people) > maxPeople {
		return fmt.Errorf("it has %d people, and the limit is %d", len(people), maxPeople)
	}
	seen := map[string]bool{}
	vms := 0
	for _, p := range people {
		key, err := trust.ReadKey(p.Key)
		switch {
		case !trust.IsOperatorName(p.Name):
			return fmt.Errorf("cannot use name %.70q: want letters, digits and . _ @ + -, at most 64", p.Name)
		case err != nil || trust.ShowKey(key) != p.Key:
			return fmt.Errorf("the key of %s is not one that roost operator key prints", p.Name)
		case seen["name "+p.Name] || seen[p.Key]:
			return fmt.Errorf("the name or the key of %s appears twice", p.Name)
		}
		seen["name "+p.Name] = true
		seen[p.Key] = true
		if err := validateRights(p); err != nil {
			return fmt.Errorf("the role of %s is not valid: %w", p.Name, err)
		}
		vms += len(p.VMs)
	}
	if vms > maxVMs {
		return fmt.Errorf("it grants %d VMs, and the limit is %d", vms, maxVMs)
	}
	return nil
}

func validateRights(p api.Person) error {
	errs := []error{p.Rights().Validate()}
	if p.Role == api.RoleVMOperator && len(p.Groups) > 0 {
		errs = append(errs, errors.New("an operator of single VMs has no groups"))
	}
	for _, group := range p.Groups {
		errs = append(errs, CheckName("group", group))
	}
	for _, vm := range p.VMs {
		errs = append(errs, CheckName("site", vm.SiteName))
		if _, err := images.ParseDigest("sha256:" + vm.Site); err != nil {
			errs = append(errs, fmt.Errorf("%.70q is not the ID of a site", vm.Site))
		}
	}
	return cmp.Or(errs...)
}

func validateChanges(p *api.People) error {
	if len(p.Changes) > maxChanges {
		return fmt.Errorf("it has changes of %d keys, and the limit is %d", len(p.Changes), maxChanges)
	}
	for key, version := range p.Changes {
		if len(key) > maxKeyBytes || version.Compare(p.Version) > 0 { // no later list could supersede it
			return fmt.Errorf("the change of %.70q has an invalid key, or is newer than the list", key)
		}
	}
	return nil
}

func validateAdmission(a *api.Admission) error {
	id, err := trust.RootFingerprint(a.Root)
	if err != nil || id.Hex() != a.Site {
		return errors.New("its root certificate is not that of its site")
	}
	return errors.Join(CheckName("site", a.Name), CheckName("group", a.Group))
}
