package depot_test

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"golang.org/x/crypto/bcrypt"

	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
	"roost/test/scenario"
)

// TestDistribution runs the contract against the registry that Docker's, Harbor's and GitLab's are made of, as Debian
// has it.
func TestDistribution(t *testing.T) {
	for test, run := range contract {
		t.Run(test, func(t *testing.T) { run(t, "docker://"+startDistribution(t, "")) })
	}
}

// TestPrivateRegistry pushes to, pulls from and removes from that registry as companies run it: with accounts, behind a
// certificate of the company's own authority, and over a connection that breaks.
func TestPrivateRegistry(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	dir := t.TempDir()
	authority := makeCertificate(t, dir)
	password, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "accounts"), []byte("ann:"+string(password)+"\n"))
	line := relay{to: startDistribution(t, fmt.Sprintf(
		"\n  tls: {certificate: %[1]s/registry.crt, key: %[1]s/registry.key}\nauth: {htpasswd: {realm: company, path: %[1]s/accounts}}", dir))}
	ref := "docker://" + line.listen(t) + "/team/edge"
	source := "oci:" + filepath.Join(tempDir(t), "from")
	from := depottest.Publish(t, source, imagestest.Release("edge", "1"), releasetest.Key(t))

	if _, err := depot.Copy(t.Context(), from, openAs(t, ref, "secret"), depot.CopyOptions{}); err == nil ||
		!strings.Contains(err.Error(), "certificate signed by unknown authority") {
		t.Errorf("an authority that nobody knows: %v", err)
	}
	write(t, filepath.Join(os.Getenv("HOME"), ".config/containers/certs.d", line.address, "ca.crt"), authority)
	if _, err := depot.Copy(t.Context(), from, openAs(t, ref, "wrong"), depot.CopyOptions{}); !errors.Is(err,
		depot.ErrDenied) {
		t.Errorf("a wrong password: %v", err)
	}

	to := openAs(t, ref, "secret")
	line.cutUp.Store(true)
	if _, err := depot.Copy(t.Context(), from, to, depot.CopyOptions{}); err != nil || line.cutUp.Load() {
		t.Fatalf("push over a line that breaks: %v; it broke: %t", err, !line.cutUp.Load())
	}
	second := depottest.Publication(t, imagestest.Release("edge", "2"), releasetest.Key(t))
	if _, err := to.Publish(t.Context(), second); err != nil {
		t.Fatal(err)
	}
	line.cutDown.Store(true)
	first, err := openAs(t, ref, "secret").Get(t.Context(), "1")
	if err != nil {
		t.Fatal(err)
	}
	back, err := depot.Copy(t.Context(), first, depottest.Open(t, "oci:"+filepath.Join(tempDir(t), "back")),
		depot.CopyOptions{})
	if err != nil || line.cutDown.Load() {
		t.Fatalf("pull over a line that breaks: %v; it broke: %t", err, !line.cutDown.Load())
	}
	checkParts(t, back)

	if err := to.Remove(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	if _, err := to.Get(t.Context(), "1"); !errors.Is(err, depot.ErrNotFound) {
		t.Errorf("the removed release: %v", err)
	}
	left, err := to.Get(t.Context(), "2")
	if err != nil {
		t.Fatal(err)
	}
	checkParts(t, left)
}

func openAs(t *testing.T, ref, password string) *depot.Depot {
	t.Helper()
	d, err := depot.Open(t.Context(), ref, depot.Options{Pause: time.Millisecond, Keychain: account{"ann", password}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// account is a name and a password for all registries.
type account [2]string

func (a account) Resolve(authn.Resource) (authn.Authenticator, error) {
	return &authn.Basic{Username: a[0], Password: a[1]}, nil
}

func write(t *testing.T, file string, data []byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, data, 0o600)); err != nil {
		t.Fatal(err)
	}
}

var listening = regexp.MustCompile(`listening on (127\.0\.0\.1:\d+)`)

// startDistribution runs the registry until the test ends, and returns its address. more is further configuration,
// first of its section http.
func startDistribution(t *testing.T, more string) (address string) {
	t.Helper()
	program := scenario.Programs(t, "registry") + "/usr/bin/docker-registry"
	dir := tempDir(t)
	write(t, filepath.Join(dir, "config.yml"), fmt.Appendf(nil,
		"version: 0.1\nstorage: {filesystem: {rootdirectory: %s/data}, delete: {enabled: true}}\nhttp:\n  addr: 127.0.0.1:0%s\n", dir, more))
	command := exec.Command(program, "serve", filepath.Join(dir, "config.yml"))
	output, err := command.StderrPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	lines := bufio.NewScanner(output)
	for address == "" && lines.Scan() {
		said.WriteString(lines.Text() + "\n")
		if found := listening.FindStringSubmatch(lines.Text()); found != nil {
			address = found[1]
		}
	}
	var rest sync.WaitGroup
	rest.Go(func() { _, _ = io.Copy(io.Discard, output) })
	t.Cleanup(func() {
		_ = command.Process.Signal(syscall.SIGKILL)
		rest.Wait()
		_ = command.Wait()
	})
	if address == "" {
		t.Fatalf("the registry does not start:\n%s", &said)
	}
	return address
}

// makeCertificate makes an authority, which it returns, and the certificate of a registry on this computer.
func makeCertificate(t *testing.T, dir string) (authority []byte) {
	t.Helper()
	var keys [2]*ecdsa.PrivateKey
	for i := range keys {
		var err error
		keys[i], err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
	}
	now := time.Now()
	root := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "company"}, IsCA: true,
		BasicConstraintsValid: true,
		NotBefore:             now.Add(-time.Hour), NotAfter: now.Add(time.Hour), KeyUsage: x509.KeyUsageCertSign}
	leaf := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "registry"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore:   now.Add(-time.Hour), NotAfter: now.Add(time.Hour)}
	rootDER, err := x509.CreateCertificate(rand.Reader, root, root, keys[0].Public(), keys[0])
	if err != nil {
		t.Fatal(err)
	}
	leafDER, err := x509.CreateCertificate(rand.Reader, leaf, root, keys[1].Public(), keys[0])
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalECPrivateKey(keys[1])
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "registry.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leafDER}))
	write(t, filepath.Join(dir, "registry.key"), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: key}))
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: rootDER})
}

// relay is a line to a server that can be made to break once, in the middle of a part on its way up or down.
type relay struct {
	address, to    string
	cutUp, cutDown atomic.Bool
}

func (r *relay) listen(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var open sync.WaitGroup
	open.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", r.to)
			if err != nil {
				client.Close()
				continue
			}
			open.Go(func() { r.pass(server, client, &r.cutUp) })
			open.Go(func() { r.pass(client, server, &r.cutDown) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		open.Wait()
	})
	r.address = listener.Addr().String()
	return r.address
}

// pass copies until one side ends, or until the line is to break and 12000 bytes have passed in a row.
func (r *relay) pass(to, from net.Conn, cut *atomic.Bool) {
	defer to.Close()
	defer from.Close()
	buffer := make([]byte, 4096)
	passed := 0
	for {
		n, err := from.Read(buffer)
		if !cut.Load() {
			passed = 0
		} else {
			passed += n
			if passed > 12000 && cut.Swap(false) {
				return
			}
		}
		if _, failed := to.Write(buffer[:n]); failed != nil || err != nil {
			return
		}
	}
}
