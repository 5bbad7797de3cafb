package toolchain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"strings"

	"golang.org/x/mod/module"
	"golang.org/x/mod/sumdb"
	"golang.org/x/mod/sumdb/note"

	"roost/images/download"
)

// databaseKey is the key of sum.golang.org, as built into the go command.
const databaseKey = "sum.golang.org+033de0ae+Ac4zctda0e5eza+HJyk9SxEdh+s3Ux18htTTAD8OuAn8"

// sum returns the expected checksum of a toolchain.
func (s *Store) sum(ctx context.Context, m module.Version) (string, error) {
	version := strings.TrimSuffix(strings.TrimPrefix(m.Version, versionPrefix), platform())
	if sum, ok := s.known()[version]; ok {
		return sum, nil
	}
	lines, err := lookUp(ctx, m)
	if err != nil {
		return "", fmt.Errorf("cannot look up its checksum in the checksum database: %w", err)
	}
	for _, line := range lines {
		if words := strings.Fields(line); len(words) == 3 && words[0] == m.Path && words[1] == m.Version {
			return words[2], nil
		}
	}
	return "", errors.New("the checksum database has no entry for it")
}

// lookUp fetches a module's go.sum lines from the checksum database that GOSUMDB selects.
func lookUp(ctx context.Context, m module.Version) ([]string, error) {
	words := strings.Fields(cmp.Or(setting("GOSUMDB"), "sum.golang.org"))
	switch {
	case len(words) == 0 || words[0] == "off":
		return nil, errors.New("lookup disabled by GOSUMDB=off")
	case words[0] == "sum.golang.org":
		words[0] = databaseKey
	case words[0] == "sum.golang.google.cn": // a mirror of sum.golang.org
		words = []string{databaseKey, "https://sum.golang.google.cn"}
	}
	verifier, err := note.NewVerifier(words[0])
	if err != nil {
		return nil, fmt.Errorf("GOSUMDB: %w", err)
	}
	d := &database{key: words[0]}
	if len(words) > 1 {
		d.base, err = url.Parse(words[1])
	} else {
		d.base, err = findDatabase(ctx, verifier.Name())
	}
	if err != nil {
		return nil, err
	}
	d.read = func(path string) ([]byte, error) { return readSmall(ctx, d.base.JoinPath(path)) }
	return sumdb.NewClient(d).Lookup(m.Path, m.Version)
}

// findDatabase returns the URL of a checksum database: through the first proxy that supports it, or else directly.
func findDatabase(ctx context.Context, name string) (*url.URL, error) {
	var found *url.URL
	err := tryProxies(func(base *url.URL) error {
		if base.String() == origin {
			return fs.ErrNotExist
		}
		at := base.JoinPath("sumdb", name)
		_, err := readSmall(ctx, at.JoinPath("supported"))
		if err == nil {
			found = at
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return url.Parse("https://" + name)
	}
	return found, err
}

func readSmall(ctx context.Context, u *url.URL) ([]byte, error) {
	r := download.Download{Sources: []download.Source{source(u)}, Mutable: true}.Open(ctx)
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, 1<<20))
}

// database implements the operations of a [sumdb.Client] for one lookup. It caches nothing, because the verified
// toolchain itself is cached.
type database struct {
	key  string
	base *url.URL
	read func(path string) ([]byte, error)
}

func (d *database) ReadRemote(path string) ([]byte, error) { return d.read(path) }

func (d *database) ReadConfig(file string) ([]byte, error) {
	if file == "key" {
		return []byte(d.key), nil
	}
	return nil, nil // no previous tree state
}

func (d *database) WriteConfig(string, []byte, []byte) error { return nil }
func (d *database) ReadCache(string) ([]byte, error)         { return nil, fs.ErrNotExist }
func (d *database) WriteCache(string, []byte)                {}
func (d *database) Log(string)                               {}
func (d *database) SecurityError(string)                     {} // Lookup returns it, too
