package api

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// Accounts describes the operators' access to Kubernetes, Ceph and OpenStack.
type Accounts struct {
	// An earlier release has issued credentials that all operators of a role share, and they are still valid.
	Shared bool `json:"shared,omitempty"`
	// The site had shared credentials, and has retired them.
	Retired bool `json:"retired,omitempty"`
	// The personal accounts, sorted by user; absent on a site without Ceph and OpenStack.
	Users []Account `json:"users,omitempty"`
	// The operators who have a role in Kubernetes, sorted by user; absent on a site without Kubernetes, and after
	// release 0.4 has led the site.
	Kubernetes []KubernetesAccount `json:"kubernetes,omitempty"`
}

// KubernetesAccount is the account of an operator in Kubernetes. Their certificates have a group with its user's name.
type KubernetesAccount struct {
	User string `json:"user"` // user name, as in Keystone
	// Role of the operator.
	Role string `json:"role" enum:"reader,operator,admin"`
	// Name of the operator, while they have a valid certificate from release 0.4, which does not have that group.
	Name string `json:"name,omitempty"`
}

// Account is the personal user of an operator in Ceph and OpenStack.
type Account struct {
	User string `json:"user"` // name of the user in Keystone; in Ceph it follows "client.operator."
	// Role of the operator.
	Role string `json:"role" enum:"reader,operator,admin"`
}

// Personal reports whether only personal credentials are valid. a is nil in a placement from before
// release 0.4, until the service manager has reconciled it.
func (a *Accounts) Personal() bool { return a != nil && !a.Shared }

// RetirementEffect describes the retirement of the shared credentials, for the plan of a change that causes it.
const RetirementEffect = "the credentials for Ceph, S3 and OpenStack that all operators of a role share are " +
	"retired, and programs that still use them lose access"

// IsRetired reports whether the shared credentials were retired. a may be nil.
func (a *Accounts) IsRetired() bool { return a != nil && a.Retired }

// Account returns the operator's account. Its secrets derive from the name of its user, so that name changes with
// everything that must end them. Its suffix also separates names that Keystone would confuse, such as Ann and ann.
func (o *Operator) Account() Account {
	sum := sha256.Sum256(fmt.Append(nil, o.Fingerprint, "\n", o.Name, "\n", o.Role, "\n", o.Added.UnixMicro(), "\n",
		o.Rotated.UnixMicro()))
	name := strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' {
			return r
		}
		return '-'
	}, strings.ToLower(o.Name))
	name = strings.Trim(name, "-")
	if name == "" {
		name = "user"
	}
	return Account{User: fmt.Sprintf("%s-%x", name, sum[:4]), Role: o.Role}
}
