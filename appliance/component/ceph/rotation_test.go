package ceph

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/images/durable"
)

// TestRekey runs the command of an OSD's unit with cryptsetup, from each state that a power cut can leave.
func TestRekey(t *testing.T) {
	if _, err := exec.LookPath("cryptsetup"); err != nil {
		t.Skip("needs cryptsetup")
	}
	p := plan{placement: &api.Placement{}}
	p.placement.Secrets.Generations = map[string]int{name: 2}
	files, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	join := func(context.Context, api.CredentialRequest) (*api.Credentials, error) {
		secrets := map[string][]byte{}
		for i := range 3 {
			secrets[inGeneration(i, diskKey)] = []byte{byte(i)}
		}
		return &api.Credentials{Secrets: secrets}, nil
	}
	issued := &issuedKeys{plan: p, Files: files, Join: join, diskKeys: &diskKeyring{}}
	if err := issued.fetchKeys(t.Context()); err != nil {
		t.Fatal(err)
	}
	b := &osdDaemons{plan: p, runner: runner{Root: t.TempDir()}, issued: issued}
	o := &osd{UUID: "uuid", Path: "/disk", Encrypted: true}
	if err := b.writePassphrases(o); err != nil {
		t.Fatal(err)
	}
	rekey := strings.ReplaceAll(strings.TrimPrefix(o.prepare()[0], "ExecStartPre=+"), " /", " ./")
	const script = `key=%s fast="--pbkdf pbkdf2 --pbkdf-force-iterations 1000"
truncate -s 4M disk
cryptsetup luksFormat -q $fast --luks2-keyslots-size 1M disk $key.$1 >/dev/null
[ -z "$2" ] || cryptsetup luksAddKey $fast --key-file $key.$1 disk $key.$2
%s
for n in 0 1 2; do ! cryptsetup open --test-passphrase --key-file $key.$n disk 2>/dev/null || echo $n; done`
	for _, has := range [][2]string{{"0"}, {"1", "2"}, {"2"}} {
		command := exec.Command("sh", "-ec", fmt.Sprintf(script, o.diskKeyFile(), rekey), "sh", has[0], has[1])
		command.Dir = b.Root
		if out, err := command.CombinedOutput(); err != nil || string(out) != "2\n" {
			t.Errorf("a disk with the passphrases %v then has %s: %v", has, out, err)
		}
	}
}
