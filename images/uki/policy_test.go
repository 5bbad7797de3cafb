package uki

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"debug/pe"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestPolicyMatchesSystemdMeasure gives the sections of a UKI to the systemd-measure of its stub's version.
func TestPolicyMatchesSystemdMeasure(t *testing.T) {
	const measure = "/usr/lib/systemd/systemd-measure"
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	p := Parts{OSRelease: "ID=roost\n", CommandLine: "roothash=" + strings.Repeat("0", 64), Uname: "6.12",
		Kernel: []byte("kernel"), Initrd: []byte("initrd"), Policy: key}
	p.Stub, err = os.ReadFile("/usr/lib/systemd/boot/efi/linuxx64.efi.stub")
	check(t, err)
	image, err := Assemble(p)
	check(t, err)
	if again, _ := Assemble(p); !bytes.Equal(image, again) {
		t.Error("equal parts give different bytes")
	}
	f, err := pe.NewFile(bytes.NewReader(image))
	check(t, err)
	help, err := exec.Command(measure, "--help").Output()
	check(t, err)
	calculate := exec.Command(measure, "calculate", "--bank=sha256", "--phase=enter-initrd")
	calculate.Dir = t.TempDir()
	calculate.Stderr = t.Output()
	content := func(s *pe.Section) []byte { return image[s.Offset:][:s.VirtualSize] }
	for _, s := range f.Sections {
		if option := "--" + s.Name[1:] + "="; bytes.Contains(help, []byte(option)) {
			check(t, os.WriteFile(filepath.Join(calculate.Dir, s.Name), content(s), 0o600))
			calculate.Args = append(calculate.Args, option+s.Name)
		}
	}
	out, err := calculate.Output()
	check(t, err)
	var pcr []byte
	_, err = fmt.Sscanf(string(out), "11:sha256=%x", &pcr)
	check(t, err)
	got := content(f.Section(sectionPolicy))
	want := fmt.Appendf(nil, `"pol":"%x"`, policyDigest([32]byte(pcr)))
	if !bytes.Contains(got, want) {
		t.Errorf(".pcrsig is %s, want %s", got, want)
	}
	if !PolicyAccepts(got, pcr) || PolicyAccepts(got, make([]byte, 32)) || PolicyAccepts(got, nil) {
		t.Error("want the policy to accept only the value of systemd-measure")
	}
}

// recording is a signer that can repeat one signature.
type recording struct {
	key       *rsa.PublicKey
	signature []byte
}

func (r recording) Public() crypto.PublicKey { return r.key }

func (r recording) Sign(_ io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	return r.signature, rsa.VerifyPKCS1v15(r.key, o.HashFunc(), digest, r.signature)
}

// TestPolicyMatchesSystemd257 compares with the output of "systemd-measure sign --bank=sha256 --phase=enter-initrd"
// of systemd 257.13 for these sections. It is recorded, because systemd 252 needs a TPM to sign.
func TestPolicyMatchesSystemd257(t *testing.T) {
	sections := map[string][]byte{}
	for _, name := range strings.Fields(".linux .osrel .cmdline .initrd .uname .sbat") {
		sections[name] = []byte("content of " + name)
	}
	var got, want map[string][]struct {
		PCRs      []int
		PKFP, Pol string
		Sig       []byte
	}
	text, err := os.ReadFile("testdata/pcrsig.json")
	check(t, err)
	check(t, json.Unmarshal(text, &want))
	text, err = os.ReadFile("testdata/policy.pub")
	check(t, err)
	block, _ := pem.Decode(text)
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	check(t, err)
	stub := []byte("#### LoaderInfo: systemd-stub 257.13-1~deb13u1 ####")
	check(t, signPolicy(recording{key.(*rsa.PublicKey), want["sha256"][0].Sig}, stub, nil, sections))
	check(t, json.Unmarshal(sections[sectionPolicy], &got))
	if !reflect.DeepEqual(got, want) {
		t.Errorf(".pcrsig is\n%v, want\n%v", got, want)
	}
}
