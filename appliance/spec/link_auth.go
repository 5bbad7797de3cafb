package spec

import (
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Auth authenticates a NIC to its switch port by IEEE 802.1X. Where netplan names a file, it has that file's contents.
type Auth struct {
	// KeyManagement selects the protocol.
	KeyManagement string `json:"key-management" enum:"802.1x" example:"802.1x"`
	// Method is the EAP method: tls uses a client certificate, and the others a password.
	Method string `json:"method" enum:"tls,peap,ttls" example:"peap"`
	// Identity is the user name.
	Identity string `json:"identity" example:"worker-0"`
	// AnonymousIdentity replaces it outside the encrypted tunnel of peap and ttls.
	AnonymousIdentity string `json:"anonymous-identity,omitempty" example:"anonymous"`
	// Password is the password, or hash: and its NT hash. It is never shown; omit it to keep the stored one.
	Password string `json:"password,omitempty" writeOnly:"true" example:"PASSWORD"`
	// Phase2 is the method inside the tunnel: MSCHAPV2, GTC or MD5 for peap, and MSCHAPV2, MSCHAP, CHAP or PAP for
	// ttls. If unset, the server selects an EAP method.
	Phase2 string `json:"phase2-auth,omitempty" example:"MSCHAPV2"`
	// CA holds the CA certificates (PEM) that verify the authentication server. A new or changed entry needs it.
	CA string `json:"ca-certificate,omitempty"`
	// Certificate is the client certificate (PEM), followed by any intermediate CAs.
	Certificate string `json:"client-certificate,omitempty"`
	// Key is the private key (PEM) of that certificate. It is never shown; omit it to keep the stored one.
	Key string `json:"client-key,omitempty" writeOnly:"true"`
	// KeyPassword decrypts an encrypted key. It is never shown; omit it to keep the stored one.
	KeyPassword string `json:"client-key-password,omitempty" writeOnly:"true" example:"PASSWORD"`
}

const (
	maxAuthText = 253      // bytes of a RADIUS attribute
	maxAuthPEM  = 16 << 10 // bytes; the store has a copy for each host
)

var ntHash = regexp.MustCompile(`^hash:[[:xdigit:]]{32}$`)

// checkAuth accepts omitted secrets, which the site may have. Its errors repeat no value.
func (l *Link) checkAuth() error {
	a := l.Auth
	field := l.Field + ".auth."
	if a == nil {
		return nil
	}
	inner, known := map[string][]string{
		"tls": nil, "peap": {"MSCHAPV2", "GTC", "MD5"}, "ttls": {"MSCHAPV2", "MSCHAP", "CHAP", "PAP"},
	}[a.Method]
	switch {
	case l.Kind != KindEthernet:
		return fieldError(l.Field+".auth", "only a NIC can authenticate; remove the field")
	case a.KeyManagement != "802.1x":
		return fieldError(field+"key-management", "want 802.1x")
	case !known:
		return fieldError(field+"method", "want tls, peap or ttls")
	case a.Identity == "":
		return fieldError(field+"identity", "want the name by which the authentication server finds the host")
	case inner != nil && a.Phase2 != "" && !slices.Contains(inner, strings.ToUpper(a.Phase2)):
		return fieldError(field+"phase2-auth", "want one of %s with %s", strings.Join(inner, ", "), a.Method)
	case strings.HasPrefix(a.Password, "hash:") && !ntHash.MatchString(a.Password):
		return fieldError(field+"password", "want 32 hexadecimal digits after hash:")
	case a.Certificate == "" && (a.Method == "tls" || a.Key != ""):
		return fieldError(field+"client-certificate", "want one for the method tls, and for a client-key")
	}
	for name, text := range sorted(map[string]string{
		"identity": a.Identity, "anonymous-identity": a.AnonymousIdentity, "password": a.Password,
		"client-key-password": a.KeyPassword,
	}) {
		if !isPlain(text) || len(text) > maxAuthText {
			return fieldError(field+name, "want one line of at most %d bytes", maxAuthText)
		}
	}
	return a.checkPEM(field)
}

func (a *Auth) checkPEM(field string) error {
	const contents = "want %s in PEM, up to 16 KiB, instead of a file name; in YAML, begin the value with |, " +
		"or use roost host config set with --from-file"
	for name, text := range sorted(map[string]string{"ca-certificate": a.CA, "client-certificate": a.Certificate}) {
		if len(text) > maxAuthPEM || !areCertificates(text) ||
			strings.Count(text, "-----BEGIN") != len(certificatesIn(text)) {
			return fieldError(field+name, contents, "certificates without keys")
		}
	}
	if a.Key == "" {
		return nil
	}
	if block, _ := pem.Decode([]byte(a.Key)); block == nil || len(a.Key) > maxAuthPEM ||
		!strings.Contains(a.Key, "PRIVATE KEY-----") {
		return fieldError(field+"client-key", contents, "a private key")
	}
	if _, err := tls.X509KeyPair([]byte(a.Certificate), []byte(a.Key)); err != nil && !a.hasEncryptedKey() {
		return fieldError(field+"client-key", "it is not the key of client-certificate; change both together")
	}
	return nil
}

// hasEncryptedKey recognizes PKCS #8 and OpenSSL's traditional format.
func (a *Auth) hasEncryptedKey() bool {
	return strings.Contains(a.Key, "BEGIN ENCRYPTED") || strings.Contains(a.Key, "4,ENCRYPTED")
}

// Expiry returns when the client certificate expires, if there is one. The settings may be nil.
func (a *Auth) Expiry() (time.Time, bool) {
	if list := certificatesIn(cmp.Or(a, &Auth{}).Certificate); len(list) > 0 {
		return list[0].NotAfter, true
	}
	return time.Time{}, false
}

// Auths returns the 802.1X settings, by entry of ethernets. The section may be nil.
func (n *Network) Auths() map[string]Auth {
	out := map[string]Auth{}
	for name, e := range cmp.Or(n, &Network{}).Ethernets {
		if e.Auth != nil {
			out[name] = *e.Auth
		}
	}
	return out
}

// CheckSecrets returns an error if a NIC is missing a secret that it needs for 802.1X. The section may be nil.
func (n *Network) CheckSecrets() error {
	for name, a := range sorted(n.Auths()) {
		switch field := "network.ethernets." + name + ".auth"; {
		case (a.Method == "peap" || a.Method == "ttls") && a.Password == "":
			return fieldError(field, "want the password of %q", a.Identity)
		case a.Certificate != "" && a.Key == "":
			return fieldError(field, "want the client-key of its client-certificate")
		case a.hasEncryptedKey() && a.KeyPassword == "":
			return fieldError(field, "its client-key is encrypted; add client-key-password")
		}
	}
	return nil
}

// withAuths returns the section with other 802.1X settings for the NICs that have any.
func (n *Network) withAuths(change func(name string, a Auth) *Auth) *Network {
	auths := n.Auths()
	if len(auths) == 0 {
		return n
	}
	out := *n
	out.Ethernets = maps.Clone(n.Ethernets)
	for name, a := range auths {
		e := out.Ethernets[name]
		e.Auth = change(name, a)
		out.Ethernets[name] = e
	}
	return &out
}

func (n *Network) public() *Network {
	return n.withAuths(func(_ string, a Auth) *Auth {
		a.Password = ""
		a.Key = ""
		a.KeyPassword = ""
		return &a
	})
}

// keepSecrets takes the omitted secrets that are still needed from the same entry of have. It never uses a stored
// password for another identity.
func (n *Network) keepSecrets(have *Network) *Network {
	stored := have.Auths()
	return n.withAuths(func(name string, a Auth) *Auth {
		old := stored[name]
		if a.Method != "tls" && a.Identity == old.Identity {
			a.Password = cmp.Or(a.Password, old.Password)
		}
		if a.Certificate != "" {
			a.Key = cmp.Or(a.Key, old.Key)
		}
		if a.hasEncryptedKey() {
			a.KeyPassword = cmp.Or(a.KeyPassword, old.KeyPassword)
		}
		return &a
	})
}
