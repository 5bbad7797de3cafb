package hypervisor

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
	"roost/appliance/component/openstack/deployment"
)

// A rotation of Ceph's keys gives cinder's user a new name. A running QEMU keeps the former user, and each new one must
// get the current user. Its name is in the attachments of volumes, in libvirt's definitions, and in the XML of a VM
// that migrates or resumes. Nova updates none of them.

var diskAuth = regexp.MustCompile("<auth username='" + deployment.CinderUsers + "'")

func currentAuth(p *deployment.Plan) string { return "<auth username='" + p.CephUser("cinder") + "'" }

// withFormerUser returns the domains in a directory of libvirt that have a disk with another user.
func (r *reconciler) withFormerUser(dir string) (domains []string, err error) {
	files, _ := filepath.Glob(r.Path(dir + "/*.xml")) // the pattern is well-formed
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil && !os.IsNotExist(err) {
			return nil, fmt.Errorf("cannot read the definition of a VM: %w", err)
		}
		if diskAuth.ReplaceAllString(string(text), currentAuth(&r.Plan)) != string(text) {
			domains = append(domains, strings.TrimSuffix(filepath.Base(file), ".xml"))
		}
	}
	return domains, nil
}

// redefineDomains updates libvirt's definitions. It acts in the step's check, because a migration brings further ones.
func (r *reconciler) redefineDomains(ctx context.Context) error {
	domains, err := r.withFormerUser(definitionsDir)
	for _, domain := range domains {
		text, failed := r.agent.virsh(ctx, "", "dumpxml", "--inactive", "--security-info", domain)
		if failed == nil {
			_, failed = r.agent.virsh(ctx, diskAuth.ReplaceAllString(text, currentAuth(&r.Plan)), "define",
				"/dev/stdin")
		}
		err = cmp.Or(err, failed)
	}
	return err
}

// revocationSteps returns the step that holds a rotation up while a VM would lose its disks.
func (r *reconciler) revocationSteps() []component.Step {
	if r.CurrentPlacement().Secrets.Rotation.Stage != api.SecretsReissuing {
		return nil
	}
	return []component.Step{{Name: "former Ceph user", Serves: component.Always, Check: func(context.Context) error {
		domains, err := r.withFormerUser(guestsDir)
		if len(domains) > 0 {
			return fmt.Errorf("%s still uses the former key of Ceph; run roost host restart %s", domains[0], r.NodeName)
		}
		return err
	}}}
}
