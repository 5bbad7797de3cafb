package recovery

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/command/jsonfile"
	"roost/appliance/command/ledger"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
	"roost/images"
)

// UserDirs lists directories that each have the contexts, the key and the hub login of a user. Its methods only read
// them, because a file that root writes there would lock that user out.
type UserDirs []string

// ownDirs returns the directory of the user who runs this process, if there is one.
func ownDirs() UserDirs {
	key, err := client.KeyPath()
	if err != nil {
		return nil
	}
	return UserDirs{filepath.Dir(key)}
}

// sudoDirs returns the directory of the user who has run sudo, unless XDG_CONFIG_HOME selects another.
func sudoDirs() (UserDirs, error) {
	name := os.Getenv("SUDO_USER")
	if name == "" || filepath.IsAbs(os.Getenv("XDG_CONFIG_HOME")) {
		return nil, nil
	}
	home := os.Getenv("SUDO_HOME") // since sudo 1.9.16
	if home == "" {
		account, err := user.Lookup(name)
		if err != nil {
			return nil, fmt.Errorf("cannot find your contexts: %w; %s", err, sudoAdvice)
		}
		home = account.HomeDir
	}
	dir := filepath.Join(home, ".config", "roost")
	if _, err := os.ReadDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read your contexts: %w; %s", err, sudoAdvice)
	}
	return UserDirs{dir}, nil
}

const sudoAdvice = "run the command with sudo env XDG_CONFIG_HOME=DIR, where DIR is your ~/.config or a copy of it"

// contexts returns the contexts of the site with a root key. It ignores the site's name and the text of its root
// certificate, because a forged kit could have others.
func (dirs UserDirs) contexts(root *ecdsa.PublicKey) (found []*client.Context) {
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // the user may have none
		for _, entry := range entries {
			if filepath.Ext(entry.Name()) != ".json" {
				continue
			}
			own, _, err := client.Load(filepath.Join(dir, entry.Name()))
			if err != nil {
				continue
			}
			chain, _ := certificate.ParseChain([]byte(own.Root)) // a file of another kind has none
			if len(chain) == 1 && root.Equal(chain[0].PublicKey) {
				found = append(found, own)
			}
		}
	}
	return found
}

// retired returns the CAs that the contexts of a site list as retired.
func (dirs UserDirs) retired(root *ecdsa.PublicKey) (list []images.Digest) {
	for _, own := range dirs.contexts(root) {
		list = ledger.SortedDigests(list, own.Retired)
	}
	return list
}

// LinkedName returns the name of a site at a user's hub if one of its controllers has a link, and "" otherwise.
func (dirs UserDirs) LinkedName(ctx context.Context, site *trust.SiteFile) (string, error) {
	var failures []error
	for _, dir := range dirs {
		name, err := askHub(ctx, dir, site)
		if name != "" {
			return name, nil
		}
		failures = append(failures, err)
	}
	return "", errors.Join(failures...)
}

// askHub is [UserDirs.LinkedName] for one directory, which may have no login.
func askHub(ctx context.Context, dir string, site *trust.SiteFile) (string, error) {
	login := &hubclient.Login{}
	if err := jsonfile.Read(filepath.Join(dir, "hub", "login.json"), login); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	text, err := os.ReadFile(filepath.Join(dir, "operator.key"))
	if err != nil {
		return "", fmt.Errorf("cannot read your key: %w", err)
	}
	key, err := trust.ParseKey(text)
	if err != nil {
		return "", fmt.Errorf("cannot use your key in %s: %w", dir, err)
	}
	id, err := trust.RootFingerprint(site.Root)
	if err != nil {
		return "", err
	}
	hub, _, err := hubclient.Connect(ctx, login, key, hubclient.Route(ctx))
	if err != nil {
		return "", err
	}
	defer hub.Close()
	sites, err := hubclient.List[api.FleetSite](ctx, hub, "/v1/sites", nil)
	for _, s := range sites {
		if s.ID == id.Hex() && (s.State == api.SiteConnected || s.State == api.SiteNoQuorum) {
			return s.Name, nil
		}
	}
	return "", err
}
