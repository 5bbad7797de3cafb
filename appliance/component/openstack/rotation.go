package openstack

import (
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/users"

	"roost/appliance/api"
	"roost/appliance/component"
)

// A rotation replaces all secrets in one stage. The control plane runs only once, so its restart interrupts the APIs
// anyway, and running VMs need none of them. The steps for keystone compare its database with the current generation,
// and so also correct a restored one.

const (
	// secretHistory is the primary credential keys of all generations, oldest first and without separators.
	secretHistory   = "credential-keys-history"
	unitCredentials = "openstack-keystone-credentials.service"
	// generationField is the attribute of a keystone user with the generation of its password.
	generationField = "roost_generation" // frozen: the database has it
)

// Combine returns the generation in use.
func (Authority) Combine(generations []component.Secrets, state api.Secrets) (component.Secrets, error) {
	current := state.Generation(Name, api.SecretsSwitching)
	out := maps.Clone(generations[current])
	for _, have := range generations[:current+1] {
		out[secretHistory] = append(out[secretHistory], have[credentialKeys()[1]]...)
	}
	return out, nil
}

// keyStep returns a step that requests secrets, and does so again after a rotation.
func (b *reconciler) keyStep(name string, check, apply func(context.Context) error) component.Step {
	return component.PerGeneration(component.Step{Name: name, Check: check, Apply: apply}, b.Keys, b.generation)
}

// userAttributes returns those of a user that gets its current password.
func userAttributes(p plan) map[string]any {
	if p.generation == 0 {
		return nil
	}
	return map[string]any{generationField: strconv.Itoa(p.generation)}
}

// rotatePasswords sets the passwords of Roost's users, which also revokes their tokens. The administrator has its
// password from the bootstrap.
func (c *configurator) rotatePasswords(ctx context.Context) error {
	if c.plan.generation == 0 {
		return nil
	}
	identity, want := c.Service("identity"), strconv.Itoa(c.plan.generation)
	all, err := listAll(ctx, users.List(identity, users.ListOpts{DomainID: "default"}), users.ExtractUsers)
	if err != nil {
		return fmt.Errorf("cannot list users: %w", err)
	}
	for _, u := range all {
		managed := u.Description == accountNote || c.plan.secrets[userSecret(u.Name)] != ""
		if !managed || u.Name == administratorOf(c.plan.accounts) || u.Extra[generationField] == want {
			continue
		}
		change := users.UpdateOpts{Password: c.plan.password(u.Name), Extra: userAttributes(c.plan)}
		update := func() error { return users.Update(ctx, identity, u.ID, change).Err }
		if err := c.ensure("the password of "+u.Name, update); err != nil {
			return err
		}
	}
	return nil
}

// rotationSteps returns the steps that update what the databases have of earlier generations.
func (b *controlReconciler) rotationSteps() (steps []component.Step) {
	if b.ceph != nil && b.cephGeneration > 0 {
		steps = append(steps, b.throttled(component.Step{Name: "Ceph user of volumes", Serves: component.Always,
			Check: b.withDatabase(b.renameAttachments)}))
	}
	if b.generation > 0 {
		steps = append(steps, b.throttled(component.Step{Name: "stored credentials", Serves: component.Always,
			Check: b.withDatabase(b.hasCurrentCredentials), Apply: b.migrateCredentials}))
	}
	return steps
}

// hasCurrentCredentials returns nil if the current key encrypts all credentials. Keystone names a key by its SHA-1.
func (b *controlReconciler) hasCurrentCredentials(ctx context.Context, db Database) error {
	left, err := db.Query(ctx, fmt.Sprintf("SELECT id FROM keystone.credential WHERE key_hash <> '%x'",
		sha1.Sum([]byte(b.secrets[credentialKeys()[1]]))))
	if len(left) > 0 {
		return fmt.Errorf("%d credentials in keystone are encrypted with a former key", len(left))
	}
	return err
}

// migrateCredentials runs keystone's credential_migrate with a private repository of all keys.
func (b *controlReconciler) migrateCredentials(ctx context.Context) error {
	history := secret(secretHistory, b.secrets[secretHistory])
	u := service{
		name: unitCredentials, description: "OpenStack, once: encrypt credentials", user: "keystone", oneshot: true,
		before: [][]string{{"/usr/bin/mkdir", "-m", "0700", "/tmp/keys"},
			{"/usr/bin/split", "--bytes=44", "--numeric-suffixes", "%d/" + secretHistory, "/tmp/keys/"}},
		exec: []string{"/usr/bin/keystone-manage", "--config-file=%d/keystone.conf", "credential_migrate"},
		keys: append(keysOf("keystone"), history.Path), groups: []string{cacheGroup},
		conditions: []string{"CollectMode=inactive-or-failed"},
		lines:      []string{"Environment=OS_CREDENTIAL__KEY_REPOSITORY=/tmp/keys"},
	}
	if err := errors.Join(history.Write(b.Root), u.unit().File().Write(b.Root)); err != nil {
		return err
	}
	return b.Machine.RunUnit(ctx, u.name)
}
