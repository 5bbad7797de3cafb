package tlsproxy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/images/sleep"
)

// PeersFile has the common names that the relay accepts, in JSON. It is read for each new connection, and every
// peerPoll for each open one.
const PeersFile = deployment.RunDir + "/relay-peers.json"

const peerPoll = 2 * time.Second

var errNotPeer = errors.New("is not a hypervisor of the site")

func RelayPeers(p *deployment.Plan) component.File {
	text, _ := json.Marshal(p.PeerNames()) // only strings
	return component.File{Path: PeersFile, Mode: 0o644, Text: string(text) + "\n"}
}

// verifyPeer returns nil if the client of a connection is in a [PeersFile].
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

// awaitRemoval returns when the client of a connection has left a [PeersFile], or ctx ends. An unreadable file removes
// nobody.
func awaitRemoval(ctx context.Context, file string, state tls.ConnectionState) {
	for sleep.For(ctx, peerPoll) {
		if errors.Is(verifyPeer(file, state), errNotPeer) {
			return
		}
	}
}
