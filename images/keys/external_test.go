package keys_test

import (
	"crypto"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"roost/images"
	"roost/images/keys"
	"roost/images/release"
	"roost/images/uki"
	"roost/images/uki/authenticode"
	"roost/test/scenario"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func open(t *testing.T, dir string) *keys.Set {
	t.Helper()
	set, err := keys.Open(dir)
	must(t, err)
	return set
}

func shell(script string) error {
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}

// TestSoftHSM creates a set in a token, signs with each key, and rotates one.
func TestSoftHSM(t *testing.T) {
	root := scenario.Programs(t, "softhsm")
	t.Chdir(t.TempDir())
	t.Setenv("PATH", root+"/usr/bin:"+os.Getenv("PATH"))
	t.Setenv("LD_LIBRARY_PATH", root+"/usr/lib/x86_64-linux-gnu")
	t.Setenv("SOFTHSM2_CONF", "softhsm.conf")
	t.Setenv("ROOST_PKCS11_PIN_FILE", "pin")
	module := root + "/usr/lib/x86_64-linux-gnu/softhsm/libsofthsm2.so"
	command := "sh wrapper " + module + " 'my token' "
	must(t, os.WriteFile("wrapper", []byte(keys.PKCS11Wrapper()), 0o600), shell(`
		mkdir tokens; echo "directories.tokendir = $PWD/tokens" > softhsm.conf; echo 2468 > pin
		softhsm2-util --module `+module+` --init-token --free --label 'my token' --pin 2468 --so-pin 1357
		for key in PK KEK db policy release; do `+command+`one generate $key; done; `+command+`two generate release`))
	refused(t, shell(command+"one generate db"), "already has the key one-db")
	refused(t, keys.InitExternal("set", "Test", command+"none"), "cannot get the public PK key")
	must(t, keys.InitExternal("set", "Test", command+"one"))
	if private, _ := filepath.Glob("set/*.key"); private != nil {
		t.Errorf("the set has %v", private)
	}

	set := open(t, "set")
	stub, err := os.ReadFile("/usr/lib/systemd/boot/efi/linuxx64.efi.stub")
	must(t, err)
	image, err := uki.Assemble(uki.Parts{Stub: stub, CommandLine: "roothash=" + strings.Repeat("0", 64),
		OSRelease: "ID=roost", Uname: "6", Kernel: []byte("k"), Initrd: []byte("i"), Policy: set.Policy()})
	must(t, err)
	signer, cert := set.SecureBootDB()
	image, err = authenticode.Sign(image, signer, cert)
	must(t, err, os.WriteFile("uki.efi", image, 0o600), shell("sbverify --cert set/db.crt uki.efi"), set.Export("out"))

	refused(t, set.Start([]string{keys.Release}, ""), "--command")
	refused(t, set.Start([]string{keys.Release}, command+"one"), "has the current one")
	must(t, set.Start([]string{keys.Release}, command+"two"), open(t, "set").Advance())
	_, err = release.Sign(open(t, "set").Release(), "edge", images.DigestOf(nil))
	must(t, err, shell("grep two set/release.command; echo 0000 > pin"))
	_, err = open(t, "set").Update(keys.DB) // set may have cached this signature, whose time is in seconds
	refused(t, err, "CKR_PIN_INCORRECT")
}

func TestFaultyCommands(t *testing.T) {
	dir, _ := newSet(t)
	t.Chdir(dir)
	must(t, os.Rename("db.key", "away"), os.Remove("release.key"))
	sign := func(command string) (db, release error) {
		must(t, os.WriteFile("db.command", []byte(command), 0o600),
			os.WriteFile("release.command", []byte(command), 0o600))
		set := open(t, dir)
		signer, _ := set.SecureBootDB()
		_, db = signer.Sign(nil, make([]byte, 32), crypto.SHA256)
		_, release = set.Release().Sign(nil, make([]byte, 32), crypto.SHA256)
		return db, release
	}
	const openssl = "sh -c 'openssl pkeyutl -sign -pkeyopt digest:sha256 -inkey "
	err, _ := sign("\ufeff" + openssl + "away' # the db key\r\n")
	must(t, err)
	for command, want := range map[string]string{
		"sh -c 'echo token removed >&2; exit 3'": "failed (exit status 3): token removed",
		"./missing":                              "exit status 127",
		"true":                                   "wrong signature of 0 bytes",
		openssl + "PK.key'":                      "wrong signature of 256 bytes",
	} {
		db, release := sign(command)
		refused(t, db, want)
		refused(t, release, want)
	}
	t.Setenv("ROOST_SIGN_TIMEOUT", "50ms")
	err, _ = sign("sh -c 'exec sleep 60'")
	refused(t, err, "did not finish within 50ms")

	must(t, os.Chmod("db.command", 0o666))
	_, err = keys.Open(dir)
	refused(t, err, "lets others change it")
	must(t, os.Rename("away", "db.key"))
	_, err = keys.Open(dir)
	refused(t, err, "move one away")
}
