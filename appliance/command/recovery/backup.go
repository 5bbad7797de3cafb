package recovery

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/command/rootkey"
)

// BackupReader reads backups of data without the site. Package backup/export implements it, so that the other users
// of this package do not link kopia.
type BackupReader interface {
	Password(ctx context.Context, from *api.DataRepository, root *ecdsa.PrivateKey) (string, error)
	Signature(ctx context.Context, from *api.DataRepository) ([]byte, error)
	List(ctx context.Context, from *api.DataRepository) (*api.DataBackups, error)
	Export(ctx context.Context, from *api.DataRepository, ref, dir string, notes io.Writer) error
}

// CheckBackup is [OpenBackup] for a file. It also returns the size.
func CheckBackup(file *os.File, root string) (*backup.Backup, int64, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	b, err := OpenBackup(io.NewSectionReader(file, 0, info.Size()), root)
	return b, info.Size(), err
}

// OpenBackup verifies a backup against a root certificate in PEM.
func OpenBackup(content *io.SectionReader, root string) (*backup.Backup, error) {
	roots, err := certificate.ParseChain([]byte(root))
	if err != nil || len(roots) != 1 {
		return nil, errors.New("cannot verify backup: the context has no valid root certificate")
	}
	return backup.Open(content, content.Size(), roots[0])
}

// UnlockBackup returns the key of a backup, which the root key in the file at path decrypts.
func UnlockBackup(c *cobra.Command, b *backup.Backup, path string) (string, error) {
	key, _, err := rootkey.Read(c, path)
	if err != nil {
		return "", err
	}
	unlocked, err := b.Unlock(key)
	if errors.Is(err, backup.ErrLocked) {
		return "", fmt.Errorf("cannot open this backup: %s is not the root key of its site", path)
	}
	return unlocked, err
}
