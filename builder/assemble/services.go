package assemble

import (
	"errors"
	"fmt"
	"slices"

	"roost/builder/recipe"
	"roost/builder/tree"
)

// checkServices refuses the units of service groups that cannot start, or that would start on every host.
func checkServices(r *recipe.Recipe, t tree.Tree) error {
	var errs []error
	for _, s := range r.Services {
		units := unitNames(r, t)
		enabled := EnabledUnits(t)
		for _, unit := range s.AllUnits() {
			template, _ := splitInstance(unit)
			var problem string
			switch link, _ := t.Lookup(localUnits + "/" + unit); {
			case link.Target == "/dev/null":
				problem = "it is masked; remove it from units.mask"
			case !slices.Contains(units, unit) && !slices.Contains(units, template):
				problem = "the image has no such unit; correct the name, or add the unit under units.define"
			case slices.Contains(enabled, unit):
				problem = "it is enabled, so every host would start it; list it under units.disable"
			default:
				continue
			}
			errs = append(errs, fmt.Errorf("%scannot use %s in service group %s: %s",
				where(s.At), unit, s.Name, problem))
		}
	}
	return errors.Join(errs...)
}
