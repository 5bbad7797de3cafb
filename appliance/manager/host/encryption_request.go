package host

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/store"
)

// ChangeEncryption passes a request to a host, in place of one that it has not completed.
func (m *Manager) ChangeEncryption(
	ctx context.Context, by store.Actor, ref string, want *api.EncryptionRequest,
) (h *api.Host, err error) {
	verb, known := map[api.EncryptionAction]string{
		api.Encrypt: "encrypt", api.OpenBridge: "open a bridge on", api.NewRecoveryKey: "replace the recovery key of",
		api.IncludeCredentials: "include credentials in the LUKS header of",
		api.OmitCredentials:    "omit credentials from the LUKS header of",
	}[want.Action]
	if !known {
		return nil, api.Invalid.Errorf("cannot use action %.40q: want encrypt, bridge, new-recovery-key, "+
			"include-credentials or omit-credentials", want.Action)
	}
	request := func(tx *store.Tx) error {
		h, err = store.FindHost(tx, ref)
		if err != nil {
			return err
		}
		if reason := encryptionBlocker(h, want, store.Updates().Last(tx)); reason != "" {
			return api.Conflict.Errorf("cannot %s host %s: %s", verb, h.Name, reason)
		}
		if !want.DryRun {
			h.EncryptionRequest = &api.EncryptionRequest{Action: want.Action, ID: tx.NextID(), Time: tx.Now()}
			store.Observe(tx, h, nil)
			tx.Audit(by, verb+" host", "host/"+h.ID, "name "+h.Name)
		}
		return nil
	}
	if want.DryRun {
		err = m.config.Store.View(ctx, request)
	} else {
		_, err = m.config.Store.Update(ctx, request)
	}
	return h, err
}

// encryptionBlocker returns why a host cannot take a request, or "". update is the site's last one, or nil.
func encryptionBlocker(h *api.Host, want *api.EncryptionRequest, update *api.Update) string {
	switch e := h.Encryption; {
	case h.Phase != api.InService:
		return "it is " + string(h.Phase)
	case e == nil && h.Origin == "container":
		return "a container has no state partition"
	case e == nil:
		return "it has not reported the state of its encryption yet; try again"
	case h.Availability == api.Offline:
		return "it is offline"
	case want.Action != api.Encrypt && e.State != api.Encrypted:
		return "its state partition is not encrypted yet"
	case (want.Action == api.IncludeCredentials || want.Action == api.OmitCredentials) && !h.IsCurrent():
		return "its release always includes them; update it with roost update start"
	case want.Action != api.Encrypt || e.State != api.Unencrypted:
		return ""
	case e.Blocker != "":
		return e.Blocker
	case h.Software.Updating() || update != nil && update.State == api.Running:
		return "an update is in progress; see roost update status"
	case h.Personality.RunsControlPlane() && !want.HasRootKey:
		return "only the site's root key recovers a controller while the site is down; show that you have it " +
			"with --root-key"
	}
	return ""
}

// updateEncryption records the reported status, and clears a request that the host has completed or cannot take.
func updateEncryption(h *api.Host, r *api.Report) {
	h.Encryption = r.Encryption
	if h.EncryptionRequest != nil && (r.Encryption == nil || r.Encryption.Done == h.EncryptionRequest.ID) {
		h.EncryptionRequest = nil
	}
}
