package control

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/manager/service"
	"roost/appliance/server"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// secretModule creates the manager of roost site rotate-secrets.
func (c *Control) secretModule() module {
	c.secrets = &service.Rotations{
		Manager: c.services, Generate: c.components.Generate, Remaining: c.remainingSecrets,
		Backup: func(ctx context.Context, reason string) error {
			ctx, cancel := context.WithTimeout(ctx, linux.RoundLimit/2)
			defer cancel()
			return c.backups.Create(ctx, reason)
		},
		Restart: func(ctx context.Context, by store.Actor, host string) error {
			_, err := c.host.Restart(ctx, by, host, &api.Restart{}, false)
			return err
		},
	}
	return module{routes: server.SecretRoutes(c.secrets), loops: []loop{{
		name: "secrets", reconcile: c.secrets.Ensure, watches: []string{"host"}, pause: time.Second, every: time.Minute,
	}}}
}

// remainingSecrets lists the secrets in the site's records that only an admin can replace.
func (c *Control) remainingSecrets(tx *store.Tx) (list []api.RemainingSecret) {
	add := func(applies bool, name, next string) {
		if secret := (api.RemainingSecret{Name: name, Next: next}); applies && !slices.Contains(list, secret) {
			list = append(list, secret)
		}
	}
	const edit = "change that at its server, and then with roost site config --edit"
	for _, config := range store.Configs().Scan(tx) {
		add(config.Proxy != nil && config.Proxy.Password != "", "the password of the HTTP proxy", edit)
		add(config.UPS.HasAccount(), "the password of the UPS", edit)
		add(len(config.Network.Auths()) > 0, "the password or key for 802.1X", edit+" or roost host config")
		for _, r := range cmp.Or(config.Kubernetes, &spec.Kubernetes{}).Registries {
			add(r.Password != "", "the password of the registry "+r.Name, edit)
		}
	}
	if t := c.configs.BackupTarget(tx); t != nil {
		add(t.S3 != nil || t.SMB != nil, "the password of the backup target", edit)
		if d := t.Data; d != nil {
			add(d.S3 != nil || d.SMB != nil, "the password of the target for backups of data", edit)
			add(true, "the key that encrypts the backups of data", "it cannot change; restrict access to their target")
		}
	}
	var managed []string
	for _, h := range store.Hosts().Scan(tx) {
		if bmc.Of(tx, h.ID) != nil {
			managed = append(managed, h.Name)
		}
	}
	add(len(managed) > 0, "the passwords of the BMCs of "+strings.Join(managed, ", "),
		"change each at the BMC, and then with roost host bmc")
	add(slices.ContainsFunc(store.Hosts().Scan(tx), func(h *api.Host) bool {
		return h.Encryption != nil && h.Encryption.State != api.Unencrypted
	}), "the recovery keys of the encrypted hosts", "replace each with roost host encrypt HOST --new-recovery-key")
	for _, name := range notify.Names(tx) {
		add(true, "the URL and credentials of the receiver "+name,
			"change them at its server, and then with roost receiver add")
	}
	installed, _ := trust.InstalledCertificate(tx) // one that is unreadable is not in use
	add(installed != nil, "the key of the console's certificate",
		"revoke the certificate, and install another with roost site certificate")
	add(tx.Encrypted(), "the key that encrypts the store", "it cannot change; protect the disk of the witness")
	add(true, "a controller's certificates from the site's root, which browsers and S3 and OpenStack clients trust",
		"only roost and hosts refuse them; use other clients on a trusted network")
	return list
}
