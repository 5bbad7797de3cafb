package builder

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"

	"github.com/google/go-containerregistry/pkg/authn"

	"roost/builder/program"
	"roost/images/depot"
)

// RemoteCache configures depots that share programs compiled from published modules, so that one computer compiles
// them for all. A program is used only if it is signed by the request's release key or one of Keys, because a binary
// does not prove what it was built from. Pushing a program vouches for it, even if it came from another cache.
type RemoteCache struct {
	From string             // depot to fetch programs from; may be empty
	To   string             // depot to push signed programs to; may be empty
	Keys []*ecdsa.PublicKey // additional trusted signers
}

// Check checks before a build that both references are valid and that To is writable.
func (p RemoteCache) Check() error {
	if p.From != "" {
		if _, err := depot.ParseReference(p.From); err != nil {
			return err
		}
	}
	if p.To == "" {
		return nil
	}
	to, err := depot.ParseReference(p.To)
	if err != nil {
		return err
	}
	info, err := os.Stat(to.Path)
	if to.Kind == depot.KindArchive || to.Kind != depot.KindRegistry && err == nil && !info.IsDir() {
		return fmt.Errorf(
			"cannot share programs through %s: an archive cannot be appended to; use a directory or a registry",
			p.To,
		)
	}
	return CheckDepot(p.To)
}

// programCache is an open [RemoteCache] plus the precompiled programs that are installed with roost. Installed
// programs need no signature, whatever keys the request lists, because a user who can install them can also replace
// roost. A depot, in contrast, may be writable by others.
type programCache struct {
	packaged *program.Packaged
	from, to *depot.Depot // may be nil
	keys     []*ecdsa.PublicKey
	signer   crypto.Signer
	log      *slog.Logger
}

// openProgramCache opens the depots of compiled programs. Failure to open the source depot is only a warning, because
// the first build may be the one that creates it.
func (w *Builder) openProgramCache(ctx context.Context, o Request) (*programCache, error) {
	s := &programCache{packaged: w.Packaged, keys: o.Programs.Keys, signer: o.Keys.Release(), log: w.log()}
	if own, ok := s.signer.Public().(*ecdsa.PublicKey); ok {
		s.keys = append([]*ecdsa.PublicKey{own}, s.keys...)
	}
	options := depot.Options{Keychain: authn.DefaultKeychain}
	if o.Programs.From != "" {
		from, err := depot.ParseReference(o.Programs.From)
		if err != nil {
			return nil, err
		}
		if !w.Offline || from.Kind != depot.KindRegistry {
			s.from, err = depot.Open(ctx, o.Programs.From, options)
			if err != nil {
				s.log.Warn("cannot open the depot of compiled programs", "cause", err)
			}
		}
	}
	if o.Programs.To != "" {
		options.Create = true
		var err error
		s.to, err = depot.Open(ctx, o.Programs.To, options)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return s, nil
}

func (s *programCache) Close() error {
	var errs []error
	for _, d := range []*depot.Depot{s.from, s.to} {
		if d != nil {
			errs = append(errs, d.Close())
		}
	}
	return errors.Join(errs...)
}

// Get writes a shared program to w. A problem with the program or its depot is only a warning, because the program can
// be compiled instead.
func (s *programCache) Get(ctx context.Context, key string, w io.Writer) error {
	text, err := s.packaged.Read(key)
	if err == nil {
		_, err = w.Write(text)
		return err
	}
	if !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot use an installed program", "cause", err)
	}
	if s.from == nil {
		return fs.ErrNotExist
	}
	body, err := s.from.Program(ctx, key, s.keys)
	if err == nil {
		_, err = io.Copy(w, body)
		err = errors.Join(err, body.Close())
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	if !errors.Is(err, depot.ErrNotFound) {
		s.log.Warn("cannot use a shared program, compiling it locally", "cause", err)
	}
	return fs.ErrNotExist
}

// Put pushes a program to the destination depot.
func (s *programCache) Put(ctx context.Context, key, file string) error {
	if s.to == nil {
		return nil
	}
	if err := s.to.PutProgram(ctx, key, file, s.signer); err != nil {
		return fmt.Errorf("cannot share the compiled program: %w; it is cached for a build without --cache-to", err)
	}
	return nil
}
