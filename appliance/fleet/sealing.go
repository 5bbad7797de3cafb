package fleet

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/trust"
)

// SealingKey opens the passwords in orders. It is in the store, so that every controller has it.
type SealingKey struct {
	Private []byte          `json:"private,omitempty"` // PEM
	Public  *api.SealingKey `json:"public,omitempty"`
	Retired int             `json:"retired,omitempty"` // number of retired controllers when it was created
}

// sealingKey returns the public key for orders, or nil if the site accepts none. It replaces the key whenever a
// controller is retired, because that one may be stolen.
func (m *Manager) sealingKey(ctx context.Context, r *Record, retired int) (*api.SealingKey, error) {
	if !r.Allows(api.AllowConfigure) {
		return nil, nil
	}
	if r.Sealing.Public != nil && r.Sealing.Retired == retired {
		return r.Sealing.Public, nil
	}
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	private, err := trust.EncodeKey(key)
	if err != nil {
		return nil, err
	}
	public := &api.SealingKey{Key: trust.ShowKey(&key.PublicKey)}
	signature, err := m.config.Sign(api.SealingKeySignature, []byte(public.Key))
	if err != nil {
		return nil, err
	}
	public.Signature = signature.Signature
	public.Chain = signature.Chain
	err = m.change(ctx, hub(), "", func(stored *Record) error {
		r = stored
		if r.Sealing.Public == nil || r.Sealing.Retired != retired { // unless another report was faster
			r.Sealing = SealingKey{private, public, retired}
		}
		return nil
	})
	return r.Sealing.Public, err
}
