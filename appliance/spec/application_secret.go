package spec

import (
	"fmt"
	"maps"
	"slices"
)

// Secret is a secret text of an application.
type Secret struct {
	// Password is the text, such as a password, a token or a key. It is never shown; omit it to keep the stored one.
	Password string `json:"password,omitempty" writeOnly:"true" example:"PASSWORD"`
}

// Public returns the application without the texts of its secrets.
func (a Application) Public() Application {
	out, _ := a.withSecrets(func([]string, Secret) (Secret, error) { return Secret{}, nil })
	return out
}

// keepPasswords returns the application with omitted texts taken from have.
func (a Application) keepPasswords(have Application) (Application, error) {
	return a.withSecrets(func(path []string, s Secret) (Secret, error) {
		field := "secretValues." + path[0]
		stored := have.SecretValues[path[0]]
		if len(path) > 1 {
			field = "secrets." + path[0] + "." + path[1]
			stored = have.Secrets[path[0]][path[1]]
		}
		switch {
		case s.Password != "":
			return s, nil
		case stored.Password != "":
			return stored, nil
		}
		return s, fmt.Errorf("want the password of %s", field)
	})
}

// withSecrets returns a copy with each secret replaced. The path is a key of SecretValues, or the two of Secrets.
func (a Application) withSecrets(replace func(path []string, s Secret) (Secret, error)) (_ Application, err error) {
	replaceAll := func(secrets map[string]Secret, above ...string) map[string]Secret {
		out := maps.Clone(secrets)
		for _, key := range slices.Sorted(maps.Keys(out)) {
			if err == nil {
				out[key], err = replace(append(above, key), out[key])
			}
		}
		return out
	}
	a.SecretValues = replaceAll(a.SecretValues)
	a.Secrets = maps.Clone(a.Secrets)
	for _, name := range slices.Sorted(maps.Keys(a.Secrets)) {
		a.Secrets[name] = replaceAll(a.Secrets[name], name)
	}
	return a, err
}

func publicApplications(list map[string]Application) map[string]Application {
	out := maps.Clone(list)
	for name, a := range out {
		out[name] = a.Public()
	}
	return out
}

func keepApplicationPasswords(list, have map[string]Application) (map[string]Application, error) {
	out := maps.Clone(list)
	for _, name := range slices.Sorted(maps.Keys(out)) {
		kept, err := out[name].keepPasswords(have[name])
		if err != nil {
			return nil, fmt.Errorf("cannot use application %s: %w", name, err)
		}
		out[name] = kept
	}
	return out, nil
}
