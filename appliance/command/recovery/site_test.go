package recovery

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/command/recovery/recoverytest"
)

func TestWrongKit(t *testing.T) {
	s := recoverytest.NewSafe(t)
	other := recoverytest.NewSafe(t)
	text, err := os.ReadFile(s.Kit)
	s.Check(err)
	truncated := filepath.Join(filepath.Dir(s.Kit), "cut")
	foreign := filepath.Join(filepath.Dir(s.Kit), "a.kit")
	alone := filepath.Join(t.TempDir(), "shop.kit")
	s.Check(errors.Join(os.WriteFile(truncated, text[:len(text)/2], 0o600), os.WriteFile(foreign, []byte("a"), 0o600),
		os.WriteFile(alone, text, 0o600)))
	for want, args := range map[string][2]string{
		"this is another key":     {s.Kit, other.Key},
		"it is damaged":           {truncated},
		"not a recovery kit":      {foreign},
		"name it with --root-key": {alone},
	} {
		_, err := OpenSite(&cobra.Command{}, args[0], args[1])
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestBackupWithAnotherRootKey(t *testing.T) {
	site := recoverytest.NewSafe(t)
	other := recoverytest.NewSafe(t)
	file := site.BackupBy(site.Retired)
	b, err := OpenBackup(io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file))), site.Root.RootPEM())
	site.Check(err)
	_, err = UnlockBackup(&cobra.Command{}, b, site.Key)
	site.Check(err)
	_, err = UnlockBackup(&cobra.Command{}, b, other.Key)
	site.WantError(err, other.Key+" is not the root key of its site")
}
