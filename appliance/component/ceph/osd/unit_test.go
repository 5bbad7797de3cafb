package osd

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
	"roost/appliance/component/ceph/units/unitstest"
	"roost/images/durable"
)

// TestUnits has every unit of a plain and of an encrypted OSD.
func TestUnits(t *testing.T) {
	plain := Record{Path: "/dev/disk/by-id/a", UUID: "01234567-89ab-cdef-0123-456789abcdef", ID: 3}
	encrypted := Record{Path: plain.Path, UUID: plain.UUID, ID: 4, Encrypted: true}
	var files []component.File
	for _, o := range []Record{plain, encrypted} {
		files = append(files, o.mkfsUnit("6f7c1c1e-52a0-4a3e-9d29-3a1d5a7d7f10").File(), o.Unit().File())
	}
	unitstest.CheckGolden(t, "units", files)
}

// TestRekey runs the command of an OSD's unit with cryptsetup, from each state that a power cut can leave.
func TestRekey(t *testing.T) {
	if _, err := exec.LookPath("cryptsetup"); err != nil {
		t.Skip("needs cryptsetup")
	}
	p := plan.Plan{Placement: &api.Placement{}}
	p.Placement.Secrets.Generations = map[string]int{api.Ceph: 2}
	files, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	join := func(context.Context, api.CredentialRequest) (*api.Credentials, error) {
		secrets := map[string][]byte{}
		for i := range 3 {
			secrets[cephx.InGeneration(i, cephx.DiskKey)] = []byte{byte(i)}
		}
		return &api.Credentials{Secrets: secrets}, nil
	}
	issued := &keystore.Keys{Plan: p, Files: files, Join: join, DiskKeys: &keystore.DiskKeyring{}}
	if err := issued.Fetch(t.Context()); err != nil {
		t.Fatal(err)
	}
	b := &Daemons{Plan: p, Runner: units.Runner{Root: t.TempDir()}, Issued: issued}
	o := &Record{UUID: "uuid", Path: "/disk", Encrypted: true}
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
