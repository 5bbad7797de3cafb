package member

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/store"
	"roost/images/durable"
)

// The membership is stored below the control plane's directory.
const (
	peerDir        = "peer"
	stagingDir     = "peer.next" // renamed to peerDir once it is complete
	membershipFile = "member.json"
)

// Membership identifies one member of a cluster. A site's only controller has none.
type Membership struct {
	Member string            `json:"member"`         // etcd member name
	URL    string            `json:"url"`            // etcd peer URL
	Join   map[string]string `json:"join,omitempty"` // the other members' peer URLs at the time of joining, by name
}

// Load returns the membership stored in the control plane's directory, or nil if there is none.
func Load(dir string) (*Membership, error) {
	if err := commitStaged(dir); err != nil {
		return nil, err
	}
	m := &Membership{}
	path := filepath.Join(dir, peerDir, membershipFile)
	found, err := durable.ReadJSON(os.ReadFile, path, m)
	if err != nil {
		return nil, fmt.Errorf("cannot read this controller's membership: %w", err)
	}
	if !found {
		return nil, nil
	}
	return m, nil
}

// Save stores a granted membership with its peer key. It is atomic, because a new certificate is useless with the
// previous key.
func Save(dir string, key []byte, granted *api.Membership) (*Membership, error) {
	staging := filepath.Join(dir, stagingDir)
	if err := os.RemoveAll(staging); err != nil {
		return nil, fmt.Errorf("cannot save this controller's membership: %w", err)
	}
	files, err := durable.Open(staging, 0o600)
	if err != nil {
		return nil, err
	}
	m := &Membership{Member: granted.Name, URL: granted.URL, Join: granted.Members}
	for _, file := range []struct {
		name    string
		content []byte
	}{
		{store.PeerAuthority, []byte(granted.Authority)}, {store.PeerKey, key},
		{store.PeerCertificate, []byte(granted.Certificate)},
	} {
		if err := files.Write(file.name, file.content); err != nil {
			return nil, fmt.Errorf("cannot save this controller's membership: %w", err)
		}
	}
	if err := m.write(staging); err != nil {
		return nil, err
	}
	return m, commitStaged(dir)
}

// write replaces membershipFile in a directory.
func (m *Membership) write(dir string) error {
	b, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	files, err := durable.Open(dir, 0o600)
	if err == nil {
		err = files.Write(membershipFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot save this controller's membership: %w", err)
	}
	return nil
}

// commitStaged replaces the current membership with the staged one if that is complete. membershipFile is written
// last, so it marks completion.
func commitStaged(dir string) error {
	current := filepath.Join(dir, peerDir)
	staging := filepath.Join(dir, stagingDir)
	if !linux.Exists(filepath.Join(staging, membershipFile)) {
		return nil
	}
	err := os.RemoveAll(current)
	if err == nil {
		err = durable.Move(staging, current)
	}
	if err != nil {
		return fmt.Errorf("cannot save this controller's membership: %w", err)
	}
	return nil
}

// APIURL returns the API URL of the controller with the given peer URL.
func APIURL(peerURL string) string {
	u, err := url.Parse(peerURL)
	if err != nil {
		return ""
	}
	return "https://" + net.JoinHostPort(u.Hostname(), strconv.Itoa(api.Port))
}

// AdvertisedURL returns this controller's API URL. first is the URL at which hosts look for the site. If it has a DNS
// name, the site's first controller keeps it, because the site record lists that controller under it.
func (m *Membership) AdvertisedURL(first string, isFirst bool) string {
	u, err := url.Parse(first)
	if err == nil && isFirst {
		if _, err := netip.ParseAddr(u.Hostname()); err != nil {
			return first
		}
	}
	return APIURL(m.URL)
}

// Peer returns the store's peer configuration for a membership that is stored in dir.
func (m *Membership) Peer(dir string) *store.Peer {
	return &store.Peer{URL: m.URL, Dir: filepath.Join(dir, peerDir), Join: m.Join}
}
