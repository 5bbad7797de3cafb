package component

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// Each generation of a component's secrets is a record of its own, which is never deleted: backups and disks may still
// need its encryption keys. The placement determines which generations are valid.

// Rotator is an [Authority] whose secrets can be rotated.
type Rotator interface {
	// Combine returns the secrets that apply in a state. It gets at least two generations, oldest first.
	Combine(generations []Secrets, state api.Secrets) (Secrets, error)
}

// recordName returns the name under which a generation is stored.
func recordName(component string, generation int) string {
	if generation == 0 {
		return component
	}
	return component + "." + strconv.Itoa(generation) // frozen: the store has it
}

// Generate stores a further generation of a component's secrets.
func (m *Manager) Generate(tx *store.Tx, component string, generation int) error {
	authority, err := m.authority(component)
	if err == nil {
		_, err = ensureGeneration(tx, authority, generation)
	}
	return err
}

// CheckGenerations returns an error if the placement needs secrets that a restored store does not have.
func CheckGenerations(tx *store.Tx) error {
	for component, last := range store.Placement(tx).Secrets.Generations {
		if !HasSecrets(tx, recordName(component, last)) {
			return api.Conflict.Errorf("the backup is older than the last rotation of the secrets of %s; "+
				"restore a later one", component)
		}
	}
	return nil
}

// ensureSecrets returns the secrets that apply now.
func (m *Manager) ensureSecrets(tx *store.Tx, authority Authority) (_ Secrets, err error) {
	state := store.Placement(tx).Secrets
	generations := make([]Secrets, state.Generations[authority.Name()]+1)
	rotator, ok := authority.(Rotator)
	if !ok || len(generations) == 1 {
		return ensureGeneration(tx, authority, 0)
	}
	for i := range generations {
		generations[i], err = ensureGeneration(tx, authority, i)
		if err != nil {
			return nil, err
		}
	}
	return rotator.Combine(generations, state)
}

// PerGeneration makes a step apply again whenever one of the generations changes. It records them in a file of keys.
// The step may have no check of its own.
func PerGeneration(step Step, keys Files, generations ...int) Step {
	file := strings.ReplaceAll(strings.ToLower(step.Name), " ", "-") + ".generation"
	want := ""
	if slices.Max(generations) > 0 {
		want = fmt.Sprintln(generations)
	}
	current := func() bool {
		have, _ := keys.Read(file) // it is missing until the first rotation
		return string(have) == want
	}
	check := step.Check
	apply := step.Apply
	step.Check = func(ctx context.Context) error {
		switch {
		case !current():
			return errors.New("the secrets are being rotated")
		case check == nil:
			return nil
		}
		return check(ctx)
	}
	step.Apply = func(ctx context.Context) error {
		if err := apply(ctx); err != nil || current() {
			return err
		}
		return keys.Write(file, []byte(want))
	}
	return step
}

// CephGeneration returns the generation of the keys with which clients open new connections to Ceph.
func CephGeneration(state api.Secrets) int {
	return state.Generation(images.Ceph, api.SecretsSwitching)
}

// CephUser returns the name that a Ceph user of workloads has in a generation, such as cinder-2.
func CephUser(user string, generation int) string {
	if generation == 0 {
		return user
	}
	return user + "-" + strconv.Itoa(generation) // frozen: clusters and the definitions of VMs have it
}

// secretsStep returns the step of a rotation if all components have become ready with the current placement.
func (a *Agent) secretsStep(config *spec.Config) string {
	p := a.placement()
	if config == nil || p == nil || !p.Secrets.Rotation.Active() {
		return ""
	}
	for _, c := range a.Components {
		if reached, _ := a.reached.Load(c.Name()); c.Wanted(config) && reached != p {
			return ""
		}
	}
	return p.Secrets.Rotation.Step()
}

func (a *Agent) placement() *api.Placement {
	if a.Placement == nil {
		return nil
	}
	return a.Placement()
}
