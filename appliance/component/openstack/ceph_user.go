package openstack

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
)

// A rotation of Ceph's keys gives cinder's user a new name. A running QEMU keeps the former user, and each new one must
// get the current user. Its name is in the attachments of volumes, in libvirt's definitions, and in the XML of a VM
// that migrates or resumes. Nova updates none of them.

const cinderUsers = "cinder(-[0-9]+)?" // a regular expression for all generations

var diskAuth = regexp.MustCompile("<auth username='" + cinderUsers + "'")

// cephUser returns the current name of a service's Ceph user.
func (p plan) cephUser(user string) string { return component.CephUser(user, p.cephGeneration) }

func currentAuth(p *plan) string { return "<auth username='" + p.cephUser("cinder") + "'" }

// withCephUser returns a script with the current name of cinder's user.
func (p plan) withCephUser(script string) string {
	user := p.cephUser("cinder")
	return strings.NewReplacer("--id cinder", "--id "+user, `user = "cinder"`, `user = "`+user+`"`).Replace(script)
}

func (b *reconciler) cephAccessStep() component.Step {
	step := component.Step{Name: "Ceph access", Check: b.loadCephAccess, Apply: b.fetchCephAccess}
	return component.PerGeneration(step, b.Keys, b.cephGeneration)
}

// renameAttachments updates the connections of volumes, from which nova defines a VM at each start.
func (b *controlReconciler) renameAttachments(ctx context.Context, db Database) error {
	const update = `UPDATE %s SET connection_info = REGEXP_REPLACE(connection_info, '"auth_username": "%s"', '%s') ` +
		`WHERE deleted = 0 AND connection_info NOT LIKE '%%%[3]s%%'`
	current := `"auth_username": "` + b.cephUser("cinder") + `"`
	return execAll(ctx, db, fmt.Sprintf(update, "nova.block_device_mapping", cinderUsers, current),
		fmt.Sprintf(update, "cinder.volume_attachment", cinderUsers, current))
}

// withFormerUser returns the domains in a directory of libvirt that have a disk with another user.
func (b *computeReconciler) withFormerUser(dir string) (domains []string, err error) {
	files, _ := filepath.Glob(b.at(dir + "/*.xml")) // the pattern is well-formed
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil && !os.IsNotExist(err) {
			return nil, fmt.Errorf("cannot read the definition of a VM: %w", err)
		}
		if diskAuth.ReplaceAllString(string(text), currentAuth(&b.plan)) != string(text) {
			domains = append(domains, strings.TrimSuffix(filepath.Base(file), ".xml"))
		}
	}
	return domains, nil
}

// redefineDomains updates libvirt's definitions. It acts in the step's check, because a migration brings further ones.
func (b *computeReconciler) redefineDomains(ctx context.Context) error {
	domains, err := b.withFormerUser(definitionsDir)
	for _, domain := range domains {
		text, failed := b.agent.virsh(ctx, "", "dumpxml", "--inactive", "--security-info", domain)
		if failed == nil {
			_, failed = b.agent.virsh(ctx, diskAuth.ReplaceAllString(text, currentAuth(&b.plan)), "define",
				"/dev/stdin")
		}
		err = cmp.Or(err, failed)
	}
	return err
}

// revocationSteps returns the step that holds a rotation up while a VM would lose its disks.
func (b *computeReconciler) revocationSteps() []component.Step {
	if b.currentPlacement().Secrets.Rotation.Stage != api.SecretsReissuing {
		return nil
	}
	return []component.Step{{Name: "former Ceph user", Serves: component.Always, Check: func(context.Context) error {
		domains, err := b.withFormerUser(guestsDir)
		if len(domains) > 0 {
			return fmt.Errorf("%s still uses the former key of Ceph; run roost host restart %s", domains[0], b.node)
		}
		return err
	}}}
}
