package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/encryption"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/store"
)

type encryptionAPI struct {
	disks  *encryption.Manager
	hosts  *host.Manager
	enroll *enroll.Manager
}

// EncryptionRoutes returns the routes that encrypt, recover and reset hosts.
func EncryptionRoutes(disks *encryption.Manager, hosts *host.Manager, enroll *enroll.Manager) Routes {
	a := encryptionAPI{disks, hosts, enroll}
	post := http.MethodPost
	return Routes{
		on(post, "/v1/hosts/{host}/encryption", admin, "changeEncryptionOfHost",
			change("host", a.hosts.ChangeEncryption)).audited("change encryption of host").withDryRun(),
		on(post, "/v1/hosts/{host}/recover", admin, "recoverHost", change("host", a.disks.Recover)).
			audited("recover host").optionalBody().withDryRun(),
		on(post, "/v1/hosts/{host}/recovery-keys", admin, "readRecoveryKeysOfHost", a.recoveryKeys).
			audited("read recovery key of host"),
		on(post, "/v1/hosts/{host}/reset", admin, "resetHost", a.resetHost).audited("reset host").optionalBody().
			withDryRun(),
		on(http.MethodPut, "/v1/node/recovery-keys", node, "storeRecoveryKeys", a.storeRecoveryKeys).
			audited("store recovery key of host").forAllHosts(),
	}
}

func (a encryptionAPI) recoveryKeys(c *call, _ *nothing) (*api.RecoveryKeys, error) {
	return a.disks.Keys(c.ctx, c.by, c.path("host"))
}

func (a encryptionAPI) storeRecoveryKeys(c *call, in *api.RecoveryKeys) (nothing, error) {
	return nothing{}, a.disks.StoreKeys(c.ctx, c.by, c.caller.ID, in)
}

func (a encryptionAPI) resetHost(c *call, in *api.AdminRequest) (*api.AdminResult, error) {
	return a.hosts.Reset(c.ctx, c.by, c.path("host"), in, func(tx *store.Tx, h *api.Host) []api.Blocker {
		return a.enroll.Blockers(tx, h, &api.ForgetRequest{Drain: true, Force: in.Force})
	})
}
