package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/trust"
)

// ContextPath returns the file for the user's context. It fails if that belongs to another site of the same name.
func (s *Site) ContextPath() (string, error) {
	path, err := client.ContextPath(s.File.Name)
	if err != nil || s.own != nil {
		return path, err
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("cannot restore site %s: %s is not a context for it; move that file away",
			s.File.Name, path)
	}
	return path, nil
}

// Admit makes the user an admin of the restored site with the root key, and saves their context. It does nothing if the
// site accepts the context that they have. locate sets the addresses and the retired CAs of a context.
func (s *Site) Admit(ctx context.Context, w io.Writer, locate func(*client.Context) *client.Context) error {
	next := locate(s.Context())
	if s.own != nil {
		if err := trySite(ctx, next); !api.Denied.In(err) {
			return err
		}
	} else {
		key, err := certificate.NewKey()
		if err != nil {
			return err
		}
		text, err := trust.EncodeKey(key)
		if err != nil {
			return err
		}
		next.Key = string(text)
	}
	path, err := s.ContextPath()
	if err != nil {
		return err
	}
	name := "recovery-" + time.Now().UTC().Format("20060102-150405")
	next.Certificate, err = addAdmin(ctx, locate(s.rootContext()), name, next)
	if err != nil {
		return fmt.Errorf("cannot add an admin with the root key: %w", err)
	}
	if err := next.Save(path); err != nil {
		return err
	}
	s.own = next
	fmt.Fprintf(w, "The site had no operator for this computer. You are now its admin %s, with the context %s.\n", name,
		path)
	return nil
}

// trySite returns nil if a site lists its hosts for a context.
func trySite(ctx context.Context, own *client.Context) error {
	site, err := own.Client()
	if err != nil {
		return err
	}
	defer site.Close()
	_, _, err = site.Hosts(ctx)
	return err
}

// addAdmin makes the key of a context an admin's, and returns its certificate.
func addAdmin(ctx context.Context, as *client.Context, name string, theirs *client.Context) (string, error) {
	text, err := theirs.PrivateKey()
	if err != nil {
		return "", err
	}
	key, err := trust.ParseKey(text)
	if err != nil {
		return "", err
	}
	site, err := as.Client()
	if err != nil {
		return "", err
	}
	defer site.Close()
	o, err := site.SetOperator(ctx, api.Operator{
		Fingerprint: trust.Fingerprint(key.Public()), Name: name, Role: "admin", Key: trust.ShowKey(&key.PublicKey),
	})
	if err != nil {
		return "", err
	}
	return o.Certificate, nil
}
