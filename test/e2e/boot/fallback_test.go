package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/images"
	"roost/images/depot"
	"roost/images/keys"
	"roost/images/uki"
	"roost/images/uki/authenticode"
	"roost/test/e2e"
)

// TestEncryptedFallback offers an encrypted worker a signed release whose kernel cannot start. systemd-stub extends
// PCR 11 and returns, so the firmware reaches the old release with a value that the TPM refuses.
func TestEncryptedFallback(t *testing.T) {
	s := start(t, "firmware/tpm-fallback")
	s.Virtual = true
	s.Build("1", "edge-login")
	s.BuildVersion("2", "edge-login", "2.0.0")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", TPM: true})})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("allow logins", s.AllowLogin)
	s.AddWorker()
	s.Step("its state partition is encrypted, with a key in its TPM", s.awaitEncrypted)
	s.Step("it rolls back from a signed release whose kernel cannot start, and needs no key", s.fallBack)
	s.Step("it has reset the count of its restarts", s.awaitRestarts(0))
	s.Step("after its TPM is cleared, it restarts, and then takes the key from the site", s.clearTPM)
	s.Step("it has reset the count again", s.awaitRestarts(0))
}

// workerConsole returns the worker's console from now on.
func (s *site) workerConsole() *screen {
	log, _ := os.ReadFile(s.Worker.ConsoleLog()) // without one, all of it is new
	return &screen{Machine: s.Worker, site: s, seen: len(log)}
}

func (s *site) awaitRestarts(n int) func(context.Context) error {
	return func(ctx context.Context) error {
		return s.Eventually(ctx, func() error {
			return s.Script(ctx, s.Worker,
				fmt.Sprintf(`cryptsetup token export --token-id 30 %s | grep -E '"record": ?%d\b'`, partition, n))
		})
	}
}

func (s *site) fallBack(ctx context.Context) error {
	broken, err := s.forgeKernel(ctx, "2")
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "release", "push", s.Path("broken"), "--release", string(broken), "--full"); err != nil {
		return err
	}
	console := s.workerConsole()
	began := console.seen
	if err := s.Roost(ctx, "update", "start", string(broken), "--only", worker); err != nil {
		return err
	}
	if err := console.shows(ctx, "restarting to try the TPM again; the cause was: PCR 11 does not match",
		"opened the encrypted state partition"); err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, worker, func(h *api.Host) error {
		if len(h.Software.Failures) == 0 {
			return errors.New("it reports no failed release")
		}
		return s.Runs("1")(h)
	})
	if err != nil {
		return err
	}
	f := h.Software.Failures[0]
	fmt.Fprintf(s.Out, "      %s reports: %s\n", worker, f.Reason)
	if f.Release != broken || !strings.Contains(f.Reason, "did not load the kernel image") {
		return fmt.Errorf("it reports the failure %+v", f)
	}
	log, err := os.ReadFile(s.Worker.ConsoleLog())
	if err != nil {
		return err
	}
	if bytes.Contains(log[began:], []byte("recovery key")) {
		return errors.New("it has asked for its recovery key")
	}
	if err := s.awaitPause(ctx); err != nil {
		return err
	}
	return s.awaitEncrypted(ctx)
}

// forgeKernel publishes a copy of release n whose .linux is no kernel, with valid signatures, in the depot "broken".
func (s *site) forgeKernel(ctx context.Context, n string) (images.Digest, error) {
	set, err := keys.Open(s.Fixture.Keys)
	if err != nil {
		return "", err
	}
	good, err := s.Open(ctx, n)
	if err != nil {
		return "", err
	}
	document := *good.Document
	p := depot.Publication{Document: &document, Parts: map[images.Kind]string{}, Signer: set.Release()}
	for kind, part := range good.Manifest.Parts {
		p.Parts[kind] = filepath.Join(s.Depot(n), "blobs", "sha256", part.Digest.Hex())
	}
	image, err := withoutKernel(p.Parts[images.KindUKI], set)
	if err != nil {
		return "", err
	}
	document.UKI = images.Part{Digest: images.DigestOf(image), Size: int64(len(image))}
	p.Parts[images.KindUKI] = s.Path("broken.efi")
	if err := os.WriteFile(p.Parts[images.KindUKI], image, 0o644); err != nil {
		return "", err
	}
	broken, err := depot.Open(ctx, s.Path("broken"), depot.Options{Create: true})
	if err != nil {
		return "", err
	}
	defer broken.Close()
	r, err := broken.Publish(ctx, p)
	if err != nil {
		return "", err
	}
	return r.Manifest.Digest, nil
}

// withoutKernel returns a UKI with the headers of its kernel erased, signed again.
func withoutKernel(path string, set *keys.Set) ([]byte, error) {
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	image, err := uki.Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, err
	}
	_, offset, _ := image.Kernel().Outer()
	clear(file[offset:][:4096])
	signer, certificate := set.SecureBootDB()
	return authenticode.Sign(file, signer, certificate)
}
