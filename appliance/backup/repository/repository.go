package repository

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/ecc"
	"github.com/kopia/kopia/repo/format"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/repo/object"
	"golang.org/x/time/rate"

	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// The one identity under which all controllers write. frozen: part of the format
const userName, hostName = "roost", "site"

// Config configures [Open].
type Config struct {
	Target   *spec.BackupTarget
	Password string // random, with at least 128 bits
	ReadOnly bool   // nothing is written to the target, and Site and Root are not needed
	// Create allows a new repository in a target without one. Set it only for the first use of a target, so that a
	// lost repository is noticed.
	Create bool
	// Wait makes a reader wait for five minutes for a target that is unreachable when it is opened. A writer always
	// does.
	Wait bool
	// Guard checks the address of an SMB server. It is nil on a user's computer, where any address is allowed. For S3,
	// kopia clones [net/http.DefaultTransport], which the program must confine.
	Guard *egress.Guard

	Site string           // name of the site, for the errors of other sites
	Root *ecdsa.PublicKey // root key of the site

	// Lock is the time for which S3 Object Lock keeps each state of the repository readable; 0: no lock.
	Lock time.Duration
	// AsOf makes a read-only repository show the backups of an earlier time; zero: the present.
	AsOf time.Time

	// IndexCache is a directory in which a writer keeps the index for the next one; empty: none. It hides damage to
	// the target's index, so the daily backup must not have it.
	IndexCache string

	Limit int64 // bytes per second to and from the target, averaged over packs of 12 MiB; 0: no limit

	// Progress is called whenever a request to the target has succeeded, and whenever an item's data has been read. It
	// must be fast, and safe for concurrent use. It may be nil. A request takes up to 30 minutes on a slow link, and is
	// repeated for five while the target is unreachable.
	Progress func()
}

// Repository is an open repository. It is not safe for concurrent use. Several processes may read it and add backups,
// but only one at a time may call [Repository.Prune].
type Repository struct {
	kopia   repo.DirectRepository
	target  *target
	view    *view
	scratch string // directory of kopia's configuration
	clock   clock

	contents *contents
	catalog  *catalog
	repairs  atomic.Int64 // repairs of the index, since Prune has reported them

	asOf        time.Time
	directories map[object.ID]directory // cache of [Repository.ReadChunk]

	chunkSize  int64 // chunk size of new items
	maxEntries int   // most entries of a directory in new backups
	safety     maintenance.SafetyParameters
}

// wrap adds the failed action to an error.
func wrap(err *error, action string) {
	if *err != nil {
		*err = fmt.Errorf("cannot %s: %w", action, *err)
	}
}

// Open opens the repository at a target. It refuses to write to that of another site.
func Open(ctx context.Context, c Config) (_ *Repository, err error) {
	defer wrap(&err, "open the backups in "+c.Target.String())
	if c.Password == "" || !c.ReadOnly && c.Root == nil {
		return nil, errors.New("the password or the root key is missing")
	}
	if !c.AsOf.IsZero() && !c.ReadOnly {
		return nil, errors.New("an earlier state can only be read")
	}
	c.Create = c.Create && !c.ReadOnly
	storage, err := c.connect(ctx)
	if err != nil {
		return nil, withAdvice(err)
	}
	r := &Repository{chunkSize: SmallChunkSize, safety: maintenance.SafetyFull, asOf: c.AsOf}
	r.directories = map[object.ID]directory{}
	r.target = &target{Storage: storage, progress: c.Progress}
	if c.Target.S3 != nil && !c.ReadOnly {
		r.target.lock = &objectLock{bucket: c.Target.S3, period: c.Lock}
	}
	r.view = &view{target: r.target, readOnly: c.ReadOnly, overlay: map[blob.ID][]byte{}}
	r.contents = &contents{Repository: r}
	r.catalog = newCatalog()
	r.maxEntries = maxEntries
	r.clock.wall = time.Now
	r.clock.opened = time.Now()
	if c.Limit > 0 {
		r.target.limiter = rate.NewLimiter(rate.Limit(c.Limit), burst)
	}
	r.scratch, err = os.MkdirTemp("", "repository")
	if err == nil {
		err = r.open(ctx, &c)
	}
	if err != nil {
		r.Close(ctx) // err has the cause
		return nil, err
	}
	return r, nil
}

// connect returns the blobs of the target, and waits for it if that is configured.
func (c *Config) connect(ctx context.Context) (blob.Storage, error) {
	dial := func() (blob.Storage, error) {
		if c.Target.S3 != nil && !c.AsOf.IsZero() {
			return connectAsOf(ctx, c.Target.S3, c.AsOf)
		}
		return connect(ctx, c.Guard, c.Target, c.Create)
	}
	if c.ReadOnly && !c.Wait {
		return dial()
	}
	return awaitConnection(ctx, dial)
}

func (r *Repository) open(ctx context.Context, c *Config) error {
	text, err := readBlob(ctx, r.target, ownerBlob)
	if err != nil {
		return withAdvice(err)
	}
	o, authentic := parseOwner(text, c.Password)
	switch {
	case !authentic:
		err = r.ensureFormat(ctx, c)
	case c.ReadOnly:
		r.target.copies = o.Format
	case !o.is(c.Root):
		err = o.refusal()
	default:
		err = o.repairFormat(ctx, r.target)
	}
	if err == nil {
		err = r.openIndex(ctx, c)
	}
	switch wrong := errors.Is(err, repo.ErrInvalidPassword); {
	case wrong && !c.ReadOnly && o.Site != "" && !o.is(c.Root):
		return o.refusal()
	case wrong && c.ReadOnly:
		return errors.New("its repository has another password, so it is not this site's; check the location, and " +
			"who can write there")
	case wrong:
		return errors.New("its repository has another password; use an empty directory or prefix")
	case err != nil || authentic || c.ReadOnly:
		return err
	}
	return writeOwner(ctx, r.target, c)
}

// ensureFormat creates a repository if the target has no part of one.
func (r *Repository) ensureFormat(ctx context.Context, c *Config) error {
	if text, err := readBlob(ctx, r.target, format.KopiaRepositoryBlobID); text != nil || err != nil {
		return err
	}
	if !c.AsOf.IsZero() {
		return fmt.Errorf("as of %s, %w, and the time", c.AsOf.UTC().Format(time.RFC3339), ErrMissing)
	}
	if !c.Create {
		return ErrMissing
	}
	err := r.target.ListBlobs(ctx, "", func(m blob.Metadata) error {
		if m.BlobID == format.KopiaBlobCfgBlobID { // left by an interrupted creation
			return nil
		}
		return fmt.Errorf("it contains a part of a repository, such as %.80q; if it is a copy, complete that, and "+
			"otherwise use an empty directory or prefix", m.BlobID)
	})
	if err == nil {
		err = r.target.DeleteBlob(ctx, format.KopiaBlobCfgBlobID)
	}
	if err != nil {
		return err
	}
	return repo.Initialize(ctx, r.target, &repo.NewRepositoryOptions{
		BlockFormat: format.ContentFormat{
			ECC: ecc.DefaultAlgorithm, ECCOverheadPercent: 1, // or one flipped bit in an index would hide all backups
			MutableParameters: format.MutableParameters{MaxPackSize: 10 << 20}, // the minimum; packs are in memory
		},
		ObjectFormat: format.ObjectFormat{Splitter: "FIXED-4M"},
		// A random password gains nothing from the 64 MiB of scrypt.
		FormatBlockKeyDerivationAlgorithm: "pbkdf2-sha256-600000",
	}, c.Password)
}

// storageKey is the key of a context's storage. Kopia opens only a storage that a file describes; this type of storage
// keeps the credentials out of that file.
type storageKey struct{}

const storageType = "roost"

var registerStorage = sync.OnceFunc(func() {
	blob.AddSupportedStorage(storageType, storageKey{},
		func(ctx context.Context, _ *storageKey, _ bool) (blob.Storage, error) {
			return ctx.Value(storageKey{}).(blob.Storage), nil
		})
})

// openKopia configures no cache, which would hide damage and copy each restored chunk to the local disk.
func (r *Repository) openKopia(ctx context.Context, c *Config) error {
	registerStorage()
	text, _ := json.Marshal(repo.LocalConfig{ // these types always encode
		Storage:       &blob.ConnectionInfo{Type: storageType, Config: storageKey{}},
		ClientOptions: repo.ClientOptions{Username: userName, Hostname: hostName, ReadOnly: c.ReadOnly},
	})
	path := filepath.Join(r.scratch, "config")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		return err
	}
	opened, err := repo.Open(context.WithValue(ctx, storageKey{}, r.view), path, c.Password, &repo.Options{
		DisableRepositoryLog: true, DoNotWaitForUpgrade: true, TimeNowFunc: r.clock.now,
		OnFatalError: func(error) {}, // the failed call returns it; the default is to exit
	})
	if err != nil {
		return err
	}
	r.kopia = opened.(repo.DirectRepository)
	return r.loadWatermark(ctx)
}

// Close releases the connection and the temporary files.
func (r *Repository) Close(ctx context.Context) error {
	if r.kopia == nil {
		return cmp.Or(r.target.Close(ctx), os.RemoveAll(r.scratch))
	}
	return cmp.Or(r.kopia.Close(ctx), r.target.Close(ctx), os.RemoveAll(r.scratch))
}

// write runs a session. After a failure it still indexes what it has sent, so that the next attempt sends less.
func (r *Repository) write(
	ctx context.Context, f func(context.Context, repo.DirectRepositoryWriter) error,
) (err error) {
	ctx, end := abortable(ctx)
	defer end(&err)
	if err := r.checkWritable(ctx); err != nil {
		return err
	}
	ctx, w, err := r.kopia.NewDirectWriter(ctx, repo.WriteSessionOptions{})
	if err != nil {
		return err
	}
	return cmp.Or(f(ctx, w), w.Flush(ctx), w.Close(ctx), r.checkPresent(ctx))
}

func (r *Repository) checkWritable(ctx context.Context) error {
	if r.view.readOnly {
		return errors.New("the repository is open for reading only")
	}
	return r.checkPresent(ctx)
}

// checkPresent detects a directory that was unmounted or emptied, and would still accept files.
func (r *Repository) checkPresent(ctx context.Context) error {
	_, err := r.target.GetMetadata(ctx, ownerBlob)
	if errors.Is(err, blob.ErrBlobNotFound) {
		return errors.New("the repository has vanished from its target; check that it is mounted")
	}
	return err
}
