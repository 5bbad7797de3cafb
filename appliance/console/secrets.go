package console

import (
	"roost/appliance/api"
)

const secretsCall = "/v1/site/secrets"

// Secrets returns the state of the components' secrets.
func (p *page) Secrets() api.Secrets {
	if at := p.status().Placement; at != nil {
		return at.Secrets
	}
	return api.Secrets{}
}

// SecretsStatus also returns the plan and the progress of a rotation.
func (p *page) SecretsStatus() (*api.SecretsStatus, error) {
	return get[api.SecretsStatus](p, secretsCall)
}

func secretActions() []action {
	return []action{
		{
			path: "/access/rotate-secrets", title: "Rotate the secrets", verb: "roost site rotate-secrets",
			back: "/access", call: secretsCall + "/rotate", role: "admin", typed: true, body: emptyBody,
			effect: func(p *page) (*effect, error) {
				plan, err := p.SecretsStatus()
				if err != nil {
					return nil, err
				}
				e := &effect{Blockers: plan.Blockers, Warnings: plan.Effects, Undo: "This cannot be undone."}
				for _, secrets := range plan.Replaces {
					e.Effects = append(e.Effects, "replaces in "+secrets)
				}
				for _, secret := range plan.Remaining {
					e.Stays = append(e.Stays, secret.Name+": "+secret.Next)
				}
				return e, nil
			},
		},
		{
			path: "/access/dismiss-exposure", title: "Dismiss the exposure", verb: "roost site secrets --dismiss",
			back: "/access", call: secretsCall + "/dismiss", role: "admin",
			effect: func(*page) (*effect, error) {
				return &effect{
					Compare: []string{"the disks of the lost hosts are erased, or in a safe place"},
					Effects: []string{"the alarm clears, and the secrets remain valid"},
					Undo:    "You can rotate the secrets at any time.",
				}, nil
			},
		},
	}
}
