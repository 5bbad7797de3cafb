package config

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
	"roost/appliance/store"
)

// No response may show whether a supplied secret equals the stored one, unless the caller may set that secret. It
// could otherwise test guesses.

// ScrambleSecrets returns a configuration to plan for a caller. Each supplied secret that the caller may not set has a
// random value, so it counts as changed.
func ScrambleSecrets[T spec.Config | spec.SiteConfig](by store.Actor, want *T) (*T, error) {
	text, err := json.Marshal(want)
	if err != nil {
		return nil, err
	}
	settings := parse(text)
	if len(scramble(by, "", settings)) == 0 {
		return want, nil
	}
	text, err = json.Marshal(settings)
	if err != nil {
		return nil, err
	}
	out := new(T)
	any(out).(partial).SetPartial(any(want).(partial).PartialRequest())
	return out, json.Unmarshal(text, out)
}

// partial is the methods of [spec.Partial], which both configurations have.
type partial interface {
	SetPartial(request string)
	PartialRequest() string
}

// CheckSecrets refuses a change that supplies a secret that its author may not set, whatever its value.
func CheckSecrets[T spec.Config | spec.SiteConfig](by store.Actor, want *T) error {
	paths := scramble(by, "", withoutOperatorsSecrets(by, toDocument(want)))
	if len(paths) == 0 {
		return nil
	}
	return api.Denied.Errorf("cannot set %s with the role %s; omit it to keep the stored one, or ask an admin",
		paths[0], cmp.Or(by.Role, "none"))
}

// scramble replaces the secrets below a path that an actor may not set, and returns their paths.
func scramble(by store.Actor, path string, value any) (paths []string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			paths = append(paths, scramble(by, path, item)...)
		}
	case document:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			field := strings.TrimPrefix(path+"."+name, ".")
			secret, _ := value[name].(string)
			switch {
			case name == "url" && spec.RedactURL(secret) != secret:
				if !isAdmin(by) && by.Role != "operator" { // an operator may declare images
					value[name] = secret + "#" + rand.Text()
					paths = append(paths, field)
				}
			case secret == "" || !patch.IsSecret(name):
				paths = append(paths, scramble(by, field, value[name])...)
			case maySetSecret(by, field):
			case name == "client-key": // a private key cannot be guessed, and must remain valid
				paths = append(paths, field)
			default:
				value[name] = rand.Text()
				paths = append(paths, field)
			}
		}
	}
	return paths
}

func maySetSecret(by store.Actor, field string) bool {
	return isAdmin(by) || by.Role == "operator" && field == "kubernetes.registries.password"
}
