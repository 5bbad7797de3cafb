package controlplane

import (
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"strconv"

	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/users"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
)

// A rotation replaces all secrets in one stage. The control plane runs only once, so its restart interrupts the APIs
// anyway, and running VMs need none of them. The steps for keystone compare its database with the current generation,
// and so also correct a restored one.

const (
	unitCredentials = "openstack-keystone-credentials.service"
	// generationField is the attribute of a keystone user with the generation of its password.
	generationField = "roost_generation" // frozen: the database has it
)

// userAttributes returns those of a user that gets its current password.
func userAttributes(p deployment.Plan) map[string]any {
	if p.Generation == 0 {
		return nil
	}
	return map[string]any{generationField: strconv.Itoa(p.Generation)}
}

// rotatePasswords sets the passwords of Roost's users, which also revokes their tokens. The administrator has its
// password from the bootstrap.
func (c *configurator) rotatePasswords(ctx context.Context) error {
	if c.plan.Generation == 0 {
		return nil
	}
	identity := c.Service("identity")
	want := strconv.Itoa(c.plan.Generation)
	all, err := listAll(ctx, users.List(identity, users.ListOpts{DomainID: "default"}), users.ExtractUsers)
	if err != nil {
		return fmt.Errorf("cannot list users: %w", err)
	}
	for _, u := range all {
		managed := u.Description == accountNote || c.plan.Secrets[openstack.UserSecret(u.Name)] != ""
		if !managed || u.Name == openstack.AdministratorOf(c.plan.Accounts) || u.Extra[generationField] == want {
			continue
		}
		change := users.UpdateOpts{Password: c.plan.Password(u.Name), Extra: userAttributes(c.plan)}
		update := func() error { return users.Update(ctx, identity, u.ID, change).Err }
		if err := c.ensure("the password of "+u.Name, update); err != nil {
			return err
		}
	}
	return nil
}

// rotationSteps returns the steps that update what the databases have of earlier generations.
func (r *reconciler) rotationSteps() (steps []component.Step) {
	if r.Ceph != nil && r.CephGeneration > 0 {
		steps = append(steps, r.Throttled(component.Step{Name: "Ceph user of volumes", Serves: component.Always,
			Check: r.withDatabase(r.renameAttachments)}))
	}
	if r.Generation > 0 {
		steps = append(steps, r.Throttled(component.Step{Name: "stored credentials", Serves: component.Always,
			Check: r.withDatabase(r.hasCurrentCredentials), Apply: r.migrateCredentials}))
	}
	return steps
}

// hasCurrentCredentials returns nil if the current key encrypts all credentials. Keystone names a key by its SHA-1.
func (r *reconciler) hasCurrentCredentials(ctx context.Context, db Database) error {
	left, err := db.Query(ctx, fmt.Sprintf("SELECT id FROM keystone.credential WHERE key_hash <> '%x'",
		sha1.Sum([]byte(r.Secrets[openstack.CredentialKeys()[1]]))))
	if len(left) > 0 {
		return fmt.Errorf("%d credentials in keystone are encrypted with a former key", len(left))
	}
	return err
}

// migrateCredentials runs keystone's credential_migrate with a private repository of all keys.
func (r *reconciler) migrateCredentials(ctx context.Context) error {
	history := deployment.SecretFile(openstack.SecretHistory, r.Secrets[openstack.SecretHistory])
	u := deployment.Service{
		Name: unitCredentials, Description: "OpenStack, once: encrypt credentials", User: "keystone", Oneshot: true,
		Before: [][]string{{"/usr/bin/mkdir", "-m", "0700", "/tmp/keys"},
			{"/usr/bin/split", "--bytes=44", "--numeric-suffixes", "%d/" + openstack.SecretHistory, "/tmp/keys/"}},
		Exec: []string{"/usr/bin/keystone-manage", "--config-file=%d/keystone.conf", "credential_migrate"},
		Keys: append(keysOf("keystone"), history.Path), Groups: []string{cacheGroup},
		Conditions: []string{"CollectMode=inactive-or-failed"},
		Lines:      []string{"Environment=OS_CREDENTIAL__KEY_REPOSITORY=/tmp/keys"},
	}
	if err := errors.Join(history.Write(r.Root), u.Unit().File().Write(r.Root)); err != nil {
		return err
	}
	return r.Machine.RunUnit(ctx, u.Name)
}

// renameAttachments updates the connections of volumes, from which nova defines a VM at each start.
func (r *reconciler) renameAttachments(ctx context.Context, db Database) error {
	const update = `UPDATE %s SET connection_info = REGEXP_REPLACE(connection_info, '"auth_username": "%s"', '%s') ` +
		`WHERE deleted = 0 AND connection_info NOT LIKE '%%%[3]s%%'`
	current := `"auth_username": "` + r.CephUser("cinder") + `"`
	return execAll(ctx, db, fmt.Sprintf(update, "nova.block_device_mapping", deployment.CinderUsers, current),
		fmt.Sprintf(update, "cinder.volume_attachment", deployment.CinderUsers, current))
}
