package software

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// otherRecipe reports whether a host runs a different recipe than the release.
func otherRecipe(h *api.Host, release *api.Release) bool {
	return h.Software.Running != nil && h.Software.Running.Name != release.Name
}

// byRecipe returns the hosts that an update includes, and those that it leaves out because they run another recipe.
func byRecipe(
	hosts []*api.Host, want *api.Update, release *api.Release,
) (included []*api.Host, leftOut []api.LeftOut, err error) {
	for _, h := range hosts {
		switch {
		case !otherRecipe(h, release):
		case want.ChangeRecipe:
			if err := checkRecipeChange(h, release); err != nil {
				return nil, nil, err
			}
		case len(want.Only) > 0:
			why := fmt.Sprintf("host %s runs %s, not", h.Name, h.Software.Running.Name)
			return nil, nil, errRecipeChange(why, release)
		default:
			leftOut = append(leftOut, api.LeftOut{Host: h.ID, Name: h.Name, Recipe: h.Software.Running.Name})
			continue
		}
		included = append(included, h)
	}
	if len(included) == 0 {
		return nil, nil, errRecipeChange("no host runs", release)
	}
	return included, leftOut, nil
}

func errRecipeChange(why string, release *api.Release) error {
	return &api.Problem{
		Kind:   api.Conflict,
		Detail: fmt.Sprintf("cannot start update: %s the recipe %s", why, release.Name),
		Hint:   "to move hosts to it, use roost update start --change-recipe, and name them with --only",
	}
}

// checkRecipeChange rejects a recipe change that would remove a component that a host runs.
func checkRecipeChange(h *api.Host, release *api.Release) error {
	if why := api.CheckPersonality(release, h.Personality); why != nil {
		why.Detail = fmt.Sprintf("cannot start update of host %s to %s: %s", h.Name, release.Ref(), why.Detail)
		why.Hint = "name the witness with --only"
		return why
	}
	for _, c := range h.Components {
		if !slices.Contains(release.Components, c.Name) {
			return &api.Problem{
				Kind: api.Conflict,
				Detail: fmt.Sprintf("cannot start update: host %s runs the component %s, which %s %s does not have",
					h.Name, c.Name, release.Name, release.Version),
				Hint: "choose a recipe that has it, or remove it from the host's configuration first",
			}
		}
	}
	return nil
}

// currentIsLeftOut reports whether new machines install the recipe of a host that an update left out.
func currentIsLeftOut(tx *store.Tx, u *api.Update) bool {
	site := store.Sites().Get(tx, "site")
	if site == nil || site.Current == "" || len(u.LeftOut) == 0 {
		return false
	}
	current := store.Releases().Get(tx, string(site.Current))
	return slices.ContainsFunc(u.LeftOut, func(h api.LeftOut) bool {
		return current == nil || h.Recipe == current.Name
	})
}
