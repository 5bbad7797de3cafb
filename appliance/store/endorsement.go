package store

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"roost/images"
)

const (
	endorsementScheme = "roost-endorsement" // scheme of the URIs in a member's certificate
	maxEndorsements   = 8
)

// endorsement is a member's signature that allows a key to act as one member of one cluster. A certificate lists the
// endorsement of its own key, then that of the endorser's key, and so on: a learner that was off for a long time may
// only recognize an earlier endorser.
type endorsement struct {
	Member    types.ID `json:"member"`
	By        []byte   `json:"by"` // public key of the endorser, PKIX
	Signature []byte   `json:"signature"`
}

func (e endorsement) digest(cluster types.ID, key []byte) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %s %x", endorsementScheme, cluster, e.Member, key))
	return sum[:]
}

func (e endorsement) covers(cluster types.ID, key []byte) bool {
	by, _ := x509.ParsePKIXPublicKey(e.By) // on error, the type assertion fails
	public, ok := by.(*ecdsa.PublicKey)
	return ok && ecdsa.VerifyASN1(public, e.digest(cluster, key), e.Signature)
}

// endorsementsIn returns the endorsements among the URIs of a certificate, up to the first URI that is not one.
func endorsementsIn(uris []*url.URL) (out []endorsement) {
	for _, u := range uris[:min(len(uris), maxEndorsements)] {
		var e endorsement
		text, err := base64.RawURLEncoding.DecodeString(u.Opaque)
		if u.Scheme != endorsementScheme || err != nil || json.Unmarshal(text, &e) != nil {
			break
		}
		out = append(out, e)
	}
	return out
}

// Endorse returns the URIs for the certificate of a member's new key. With them the other members accept the key before
// the member has published it, and until the member is removed. A store without a [Peer] returns none.
func (s *Store) Endorse(member string, key crypto.PublicKey) ([]*url.URL, error) {
	if s.peers == nil {
		return nil, nil
	}
	uris, err := s.peers.peer.endorse(s.etcd.Server.Cluster().ID(), member, key)
	if err != nil {
		return nil, fmt.Errorf("cannot endorse the key of member %s: %w", member, err)
	}
	return uris, nil
}

func (p *Peer) endorse(cluster types.ID, member string, key crypto.PublicKey) ([]*url.URL, error) {
	own, err := p.keyPair()
	if err != nil {
		return nil, err
	}
	e := endorsement{By: own.Leaf.RawSubjectPublicKeyInfo}
	e.Member, err = types.IDFromString(member)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return nil, err
	}
	signer := own.PrivateKey.(crypto.Signer) // as are all keys that package tls loads
	e.Signature, err = signer.Sign(rand.Reader, e.digest(cluster, der), crypto.SHA256)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(e)
	if err != nil {
		return nil, err
	}
	first := &url.URL{Scheme: endorsementScheme, Opaque: base64.RawURLEncoding.EncodeToString(text)}
	return append([]*url.URL{first}, own.Leaf.URIs[:min(len(own.Leaf.URIs), maxEndorsements-1)]...), nil
}

func (p *Peer) keyPair() (tls.Certificate, error) {
	return tls.LoadX509KeyPair(filepath.Join(p.Dir, PeerCertificate), filepath.Join(p.Dir, PeerKey))
}

// fingerprint returns the SHA-256 fingerprint of a public key in PKIX form.
func fingerprint(key []byte) string { return images.DigestOf(key).Hex() }

// publishedKey returns the fingerprint of a member's key; empty if the member has not started, or has not published
// a key.
//
// It is the fragment of the member's client URL, which is never dialed. etcd replicates that URL at every start, so a
// witness can read it, and it is removed with the member.
func publishedKey(m *membership.Member) string {
	if len(m.ClientURLs) == 0 {
		return ""
	}
	u, err := url.Parse(m.ClientURLs[0])
	if err != nil {
		return ""
	}
	return u.Fragment
}

// allowlist decides which keys may use the peer port. A certificate of the members' authority is not sufficient: every
// controller's copy of the store holds the key of that authority.
type allowlist struct {
	cluster types.ID
	self    types.ID
	members []*membership.Member
	removed func(types.ID) bool
}

// allows accepts a key that a member has published, or endorsed for a member that was not removed.
//
// A stored log can list a started member without a key: a site's only controller publishes none, and release 0.2
// published none. A member whose copy ends at such an entry must accept its leader to get the later ones. Any other key
// could be the leader's, and is accepted too.
func (a allowlist) allows(cert *x509.Certificate) bool {
	key := cert.RawSubjectPublicKeyInfo
	if a.published(key) {
		return true
	}
	for i, e := range endorsementsIn(cert.URIs) {
		if i == 0 && a.removed(e.Member) {
			return false
		}
		if a.removed(e.Member) || !e.covers(a.cluster, key) {
			break
		}
		key = e.By
		if a.published(key) {
			return true
		}
	}
	return slices.ContainsFunc(a.members, func(m *membership.Member) bool {
		return m.ID != a.self && m.IsStarted() && publishedKey(m) == ""
	})
}

func (a allowlist) published(key []byte) bool {
	want := fingerprint(key)
	return slices.ContainsFunc(a.members, func(m *membership.Member) bool { return publishedKey(m) == want })
}
