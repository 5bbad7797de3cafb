package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
)

func (s *Server) encryptionRoutes() []route {
	post := http.MethodPost
	return []route{
		on(post, "/v1/hosts/{host}/encryption", admin, "changeEncryptionOfHost",
			change("host", s.config.Host.ChangeEncryption)).audited("change encryption of host").withDryRun(),
		on(post, "/v1/hosts/{host}/recover", admin, "recoverHost", change("host", s.config.Encryption.Recover)).
			audited("recover host").optionalBody().withDryRun(),
		on(post, "/v1/hosts/{host}/recovery-keys", admin, "readRecoveryKeysOfHost", s.recoveryKeys).
			audited("read recovery key of host"),
		on(post, "/v1/hosts/{host}/reset", admin, "resetHost", s.resetHost).audited("reset host").optionalBody().
			withDryRun(),
		on(http.MethodPut, "/v1/node/recovery-keys", node, "storeRecoveryKeys", s.storeRecoveryKeys).
			audited("store recovery key of host").forAllHosts(),
	}
}

func (s *Server) recoveryKeys(c *call, _ *nothing) (*api.RecoveryKeys, error) {
	return s.config.Encryption.Keys(c.ctx, c.by, c.path("host"))
}

func (s *Server) storeRecoveryKeys(c *call, in *api.RecoveryKeys) (nothing, error) {
	return nothing{}, s.config.Encryption.StoreKeys(c.ctx, c.by, c.caller.ID, in)
}

func (s *Server) resetHost(c *call, in *api.AdminRequest) (*api.AdminResult, error) {
	return s.config.Host.Reset(c.ctx, c.by, c.path("host"), in, func(tx *store.Tx, h *api.Host) []api.Blocker {
		return s.config.Enroll.Blockers(tx, h, &api.ForgetRequest{Drain: true, Force: in.Force})
	})
}
