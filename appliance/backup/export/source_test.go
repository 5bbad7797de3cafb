package export

import (
	"crypto/ecdsa"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api/certificate"
	"roost/appliance/backup/kit"
	"roost/appliance/backup/provenance"
	"roost/appliance/backup/repository"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// owner is a site with its root key in a file, and one controller.
type owner struct {
	t          *testing.T
	key        *ecdsa.PrivateKey
	keyFile    string
	controller *trust.Authority
}

func newOwner(t *testing.T) *owner {
	key := must(certificate.NewKey())
	own := must(certificate.NewKey())
	root := must(trust.NewRoot("harbour", key, time.Now()))
	chain := must(root.Intermediate(own.Public(), "host", time.Now()))
	o := &owner{t: t, key: key, controller: must(trust.OpenAuthority([]byte(chain+root.RootPEM()), own))}
	o.keyFile = o.file(must(trust.EncodeKey(key)))
	return o
}

func (o *owner) file(text []byte) string {
	path := filepath.Join(o.t.TempDir(), "file")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		o.t.Fatal(err)
	}
	return path
}

// write opens or creates a repository for the site's public key, as anybody can. It stores a signature, unless that is
// nil.
func (o *owner) write(dir, password string, signature []byte) {
	ctx := o.t.Context()
	r := must(repository.Open(ctx, repository.Config{
		Target: &spec.BackupTarget{Directory: dir}, Password: password, Site: "harbour", Root: &o.key.PublicKey,
		Create: true,
	}))
	defer r.Close(ctx)
	if signature != nil {
		if err := r.Sign(ctx, password, string(images.DigestOf(signature)), signature); err != nil {
			o.t.Fatal(err)
		}
	}
}

func (o *owner) kit(dir, password string) string {
	return o.file(must(kit.Kit{
		Site:   trust.SiteFile{Name: "harbour", Root: o.controller.RootPEM()},
		Backup: spec.BackupTarget{Data: &spec.DataBackup{Directory: dir}}, Password: password,
	}.Seal(o.controller)))
}

// list runs roost backup export. It must succeed if want is empty, and otherwise fail with that text.
func (o *owner) list(want string, args ...string) {
	o.t.Helper()
	root := &cobra.Command{Use: "roost", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(command.Backup(Reader{}))
	root.SetArgs(append([]string{"backup", "export", "--root-key", o.keyFile}, args...))
	root.SetIn(strings.NewReader(""))
	root.SetOut(o.t.Output())
	root.SetErr(o.t.Output())
	if err := root.ExecuteContext(o.t.Context()); (err == nil) != (want == "") ||
		err != nil && !strings.Contains(err.Error(), want) {
		o.t.Errorf("%v: got %v, want %q", args, err, want)
	}
}

func TestRepositoryProvesItsSite(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const accept, password = "--accept-unsigned", "the site's password"
	o := newOwner(t)
	dir := t.TempDir()
	signature := must(provenance.Sign(password, o.controller))

	o.write(dir, password, nil) // as release 0.4
	o.list("have no signature", dir)
	o.list("", dir, accept)
	o.list("", o.kit(dir, password))

	o.write(dir, password, signature)
	o.write(dir, password, nil) // a rollback leaves the signature
	o.list("", dir)
	o.list("", o.file([]byte("backup: {data: {directory: '"+dir+"'}}")))

	context := client.Context{
		Site: "harbour", URL: "https://127.0.0.1:1", Root: o.controller.RootPEM(),
		Retired: []images.Digest{o.controller.Fingerprint()},
	}
	if err := context.Save(must(client.ContextPath("harbour"))); err != nil {
		t.Fatal(err)
	}
	o.list("a controller that has left the site", dir)
	o.list("", dir, accept)
}

func TestSubstitutedRepositoryIsRefused(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const accept, password, forged = "--accept-unsigned", "the site's password", "another password"
	o := newOwner(t)
	dir := t.TempDir()
	kitFile := o.kit(dir, password)

	o.write(dir, forged, nil) // without a signature, it looks like one of release 0.4
	o.list("have no signature", dir)
	o.list("another password", kitFile, accept)

	for _, signature := range [][]byte{
		must(provenance.Sign(password, o.controller)),         // copied from the real repository
		must(provenance.Sign(forged, newOwner(t).controller)), // of another site with the same name
		[]byte("{}"), []byte("damaged"),
	} {
		o.write(dir, forged, signature)
		o.list("cannot trust the backups", dir, accept)
	}
}

func TestEmptyKit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "empty.kit")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	newOwner(t).list("not a recovery kit", path)
}
