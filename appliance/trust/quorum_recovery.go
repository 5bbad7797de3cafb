package trust

import (
	"crypto/x509"
	"slices"
	"strings"

	"roost/appliance/api"
)

const quorumRecoveryKind = "quorum recovery" // frozen: part of the signed statement

func quorumRecoveryDocument(r *api.QuorumRecovery) []byte {
	lines := slices.Concat([]string{r.Host, r.Challenge}, r.PoweredOff)
	return []byte(strings.Join(lines, "\n") + "\n")
}

// SignQuorumRecovery sets the signature of a request. Controllers accept only that of the site's root.
func (a *Authority) SignQuorumRecovery(r *api.QuorumRecovery) error {
	signature, err := a.Sign(quorumRecoveryKind, quorumRecoveryDocument(r))
	if err != nil {
		return err
	}
	r.Signature = signature.Signature
	return nil
}

// VerifyQuorumRecovery returns an error unless the root key itself has signed a request.
func VerifyQuorumRecovery(r *api.QuorumRecovery, root *x509.Certificate) error {
	return (&Signature{Signature: r.Signature}).Verify(quorumRecoveryKind, quorumRecoveryDocument(r), root)
}
