package openstack

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/images"
	"roost/images/sleep"
)

// The certificates of a forgotten host still verify, so libvirt and the relay accept only the common names of the
// site's present hosts. Such a name includes the host's key, because another machine may get its host name.
//
// libvirt configures no such list for QEMU. Rejected: a revocation list, because the site has no record of the serial
// numbers that release 0.4 has issued.

// peersFile has the common names that the relay accepts, in JSON. It is read for each new connection, and every
// peerPoll for each open one.
const peersFile = runDir + "/relay-peers.json"

const peerPoll = 2 * time.Second

var errNotPeer = errors.New("is not a hypervisor of the site")

// peerName returns the common name of a host's certificates.
func peerName(host string, key images.Digest) string {
	return fmt.Sprintf("%s:%.32s", host, key.Hex())
}

// peerNames returns the common names that may connect. It returns nil if all may, because release 0.4 leads the site.
//
// Until the last hypervisor is updated, it includes the plain host names that release 0.4 has issued. They leave the
// list together, because each change restarts libvirt. A name that a forgotten host had is listed only while needed.
func (p plan) peerNames() []string {
	if p.cloud == nil || p.cloud.Peers == nil {
		return nil
	}
	updating := slices.ContainsFunc(p.cloud.Peers, func(h api.CloudPeer) bool { return h.Earlier })
	names := []string{}
	for _, h := range p.cloud.Peers {
		names = append(names, peerName(h.Name, h.Key))
		if h.Earlier || updating && !h.Reused {
			names = append(names, h.Name)
		}
	}
	return names
}

// allowedNames returns the line of libvirtd.conf with the peers, or "".
func allowedNames(p *plan) string {
	names := p.peerNames()
	if names == nil {
		return ""
	}
	for i, name := range names {
		names[i] = `"CN=` + name + `"` // a DNS label has no wildcard or quote
	}
	return lines("tls_allowed_dn_list = [" + strings.Join(names, ", ") + "]")
}

func relayPeers(p *plan) component.File {
	text, _ := json.Marshal(p.peerNames()) // only strings
	return component.File{Path: peersFile, Mode: 0o644, Text: string(text) + "\n"}
}

// verifyPeer returns nil if the client of a connection is in a [peersFile].
func verifyPeer(file string, state tls.ConnectionState) error {
	var names []string
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &names)
	}
	if err != nil {
		return fmt.Errorf("cannot read the site's hypervisors: %w", err)
	}
	if name := state.PeerCertificates[0].Subject.CommonName; names != nil && !slices.Contains(names, name) {
		return fmt.Errorf("%s %w", name, errNotPeer)
	}
	return nil
}

// awaitRemoval returns when the client of a connection has left a [peersFile], or ctx ends. An unreadable file removes
// nobody.
func awaitRemoval(ctx context.Context, file string, state tls.ConnectionState) {
	for sleep.For(ctx, peerPoll) {
		if errors.Is(verifyPeer(file, state), errNotPeer) {
			return
		}
	}
}

// hasPeerName returns an error if this host is a peer, and a certificate in PEM shows only its host name.
func (p plan) hasPeerName(cert []byte) error {
	chain, err := certificate.ParseChain(cert)
	if err != nil {
		return err
	}
	listed := slices.ContainsFunc(p.cloud.Peers, func(h api.CloudPeer) bool { return h.Name == p.node })
	if listed && len(chain) > 0 && chain[0].Subject.CommonName == p.node {
		return errors.New("it is from release 0.4, and does not show the key of this host")
	}
	return nil
}
