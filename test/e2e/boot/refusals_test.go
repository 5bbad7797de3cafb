package boot

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"roost/appliance/api"
	"roost/images"
	"roost/images/depot"
	"roost/images/disk"
	"roost/images/keys"
	"roost/test/e2e"
)

// refuseRequests sends invalid requests to a site on release 2. Each error must name the reason and any next command,
// and both hosts must stay in service.
func (s *site) refuseRequests(ctx context.Context) error {
	bad, err := s.forgeAll(ctx)
	if err != nil {
		return err
	}
	push := func(name string) []string { // a delta would use another forged release as its base
		return []string{"release", "push", s.Path("bad"), "--release", bad[name], "--full"}
	}
	start := func(release string, more ...string) []string {
		return append([]string{"update", "start", release}, more...)
	}
	for _, name := range []string{"for arm64", "flipped"} {
		if err := s.Roost(ctx, push(name)...); err != nil {
			return err
		}
	}
	for _, r := range []struct {
		command []string
		want    []string
	}{
		{start(s.Digest("2")), []string{"all hosts already run edge 2.0.0"}},
		{start(s.Digest("1")), []string{"1.0.0 is older than 2.0.0", "--force"}},
		{start("edge:9.9"), []string{"release edge 9.9 is not in the site's depot", "roost release push"}},
		{start(s.Digest("2"), "--only", "worker-9"), []string{`cannot find host "worker-9"`, "roost host list"}},
		{start(bad["for arm64"], "--only", "worker-0"), []string{"is for arm64, host worker-0 is amd64"}},
		{push("unsigned"), []string{"cannot copy release edge 2.2.0", "not signed"}},
		{
			push("untrusted"),
			[]string{"cannot copy release edge 2.3.0", "signed by a key that is not trusted"},
		},
		{push("rebuilt"), []string{"another release has this version"}},
		{[]string{"host", "approve", "worker-0", "--personality", "worker"}, []string{"it is in service"}},
		{
			[]string{"host", "approve", "nobody", "--personality", "worker"},
			[]string{`cannot find host "nobody"`, "roost host list"},
		},
	} {
		if err := s.Refused(ctx, r.want, r.command...); err != nil {
			return err
		}
	}
	if err := s.refuseDamaged(ctx, bad["flipped"]); err != nil {
		return err
	}
	for _, name := range []string{"worker-0", "controller-0"} {
		if _, err := s.AwaitHost(ctx, name, s.Runs("2")); err != nil {
			return err
		}
	}
	return nil
}

// refuseDamaged starts an update to a release with a corrupt root image, and requests another update meanwhile.
func (s *site) refuseDamaged(ctx context.Context, digest string) error {
	if err := s.Roost(ctx, "update", "start", digest, "--only", "worker-0"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"cannot start update: update", "roost update abort"}, "update", "start",
		s.Digest("1"), "--force"); err != nil {
		return err
	}
	return s.awaitPause(ctx, "cannot install 2.1.0", "root", "does not match its digest", "it runs 2.0.0")
}

// awaitPause waits until the update pauses with a reason that has these texts, and aborts it.
func (s *site) awaitPause(ctx context.Context, texts ...string) error {
	var u api.Update
	if err := s.Eventually(ctx, func() error {
		u = api.Update{}
		if err := s.Query(ctx, &u, "update", "status"); err != nil || u.State == api.Paused || u.State == api.Done {
			return err
		}
		return fmt.Errorf("the update has not paused: it is %s %s", u.State, u.Reason)
	}); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "      refused: %s\n", u.Reason)
	for _, want := range texts {
		if u.State != api.Paused || !strings.Contains(u.Reason, want) {
			return fmt.Errorf("the update is %s, for %q: want it paused, with %q", u.State, u.Reason, want)
		}
	}
	return s.Roost(ctx, "update", "abort")
}

// forgeAll derives invalid releases from release 2, in a separate depot. It returns their digests by defect.
func (s *site) forgeAll(ctx context.Context) (map[string]string, error) {
	set, err := keys.Open(s.Fixture.Keys)
	if err != nil {
		return nil, err
	}
	untrusted, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	two, err := s.Open(ctx, "2")
	if err != nil {
		return nil, err
	}
	bad, err := depot.Open(ctx, s.Path("bad"), depot.Options{Create: true})
	if err != nil {
		return nil, err
	}
	defer bad.Close()
	made := map[string]string{}
	for _, f := range []struct {
		name   string
		signer crypto.Signer
		change func(*depot.Publication) error
	}{
		{"for arm64", set.Release(), func(p *depot.Publication) error {
			p.Document.Version = "2.0.1"
			p.Document.Architecture = "arm64"
			return nil
		}},
		{"flipped", set.Release(), func(p *depot.Publication) error {
			p.Document.Version = "2.1.0"
			return s.flipRoot(p)
		}},
		{"unsigned", nil, func(p *depot.Publication) error { p.Document.Version = "2.2.0"; return nil }},
		{"untrusted", untrusted, func(p *depot.Publication) error {
			p.Document.Version = "2.3.0"
			return nil
		}},
		{"rebuilt", set.Release(), func(p *depot.Publication) error {
			p.Document.Created = p.Document.Created.Add(time.Second)
			return nil
		}},
	} {
		document := *two.Document
		p := depot.Publication{Document: &document, Parts: map[images.Kind]string{}, Signer: f.signer}
		for kind, part := range two.Manifest.Parts {
			p.Parts[kind] = filepath.Join(s.Depot("2"), "blobs", "sha256", part.Digest.Hex())
		}
		if err := f.change(&p); err != nil {
			return nil, err
		}
		r, err := bad.Publish(ctx, p)
		if err != nil {
			return nil, err
		}
		made[f.name] = string(r.Manifest.Digest)
	}
	return made, nil
}

// flipRoot replaces the root image with a small one that differs from its signed digest by one bit.
func (s *site) flipRoot(p *depot.Publication) error {
	content := make([]byte, 8<<20)
	if _, err := rand.Read(content); err != nil {
		return err
	}
	p.Document.Root = images.Part{Digest: images.DigestOf(content), Size: int64(len(content))}
	hash := images.DigestOf(content[:100]).Hex()
	p.Document.CommandLine = strings.Replace(p.Document.CommandLine, p.Document.RootHash, hash, 1)
	p.Document.RootHash = hash
	content[len(content)/2] ^= 4
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		return err
	}
	p.Parts[images.KindRoot] = s.Path("flipped.erofs.zst")
	return errors.Join(os.WriteFile(p.Parts[images.KindRoot], encoder.EncodeAll(content, nil), 0o644), encoder.Close())
}

// discoverAndPowerOff powers the first machine of the fleet off once the site has discovered it.
func (s *site) discoverAndPowerOff(ctx context.Context) error {
	m := s.Fleet[0]
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, m.MAC(), e2e.Discovered); err != nil {
		return err
	}
	return m.PowerOff()
}

// approveAbsent tries to approve that machine once it is offline.
func (s *site) approveAbsent(ctx context.Context) error {
	h, err := s.AwaitHost(ctx, s.Fleet[0].MAC(), func(h *api.Host) error {
		if h.Availability != api.Offline {
			return fmt.Errorf("it is %s", h.Availability)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.Refused(ctx, []string{"machine stopped responding", "last seen at", "boot it from the network again"},
		"host", "approve", h.Name, "--personality", "worker", "--as", "worker-1")
}

// fillPartition checks that the worker refuses release 2 while its EFI system partition is full, and then frees
// the space.
func (s *site) fillPartition(ctx context.Context) error {
	if err := s.Publish(ctx, "2"); err != nil {
		return err
	}
	if err := s.withPartition(ctx, s.writeFiller); err != nil {
		return err
	}
	if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--only", "worker-0"); err != nil {
		return err
	}
	if err := s.awaitPause(ctx, "cannot install 2.0.0", "on the EFI system partition", "does not fit",
		"it runs 1.0.0"); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "worker-0", s.Runs("1")); err != nil {
		return err
	}
	return s.withPartition(ctx, func(ctx context.Context, at string) error {
		return e2e.Tool(ctx, "mdel", "-i", at, "::/filler.bin")
	})
}

// withPartition changes the worker's EFI system partition while it is off. at is the partition in the syntax of
// mtools.
func (s *site) withPartition(ctx context.Context, change func(ctx context.Context, at string) error) error {
	before, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
	if err != nil {
		return err
	}
	if err := s.Worker.PowerOff(); err != nil {
		return err
	}
	f, err := os.Open(s.Worker.DiskPath())
	if err != nil {
		return err
	}
	defer f.Close()
	table, err := disk.Read(f, s.Worker.Disk)
	if err != nil {
		return err
	}
	p, ok := table.Find(disk.ESPA)
	if !ok {
		return fmt.Errorf("the worker's disk has no %s", disk.ESPA)
	}
	if err := change(ctx, fmt.Sprintf("%s@@%d", f.Name(), p.Offset)); err != nil {
		return err
	}
	if err := s.Worker.PowerOn(ctx); err != nil {
		return err
	}
	_, err = s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if h.BootID == before.BootID {
			return errors.New("it has not restarted")
		}
		return e2e.Serving(h)
	})
	return err
}

// writeFiller fills the partition with a file until the UKI of release 2 fits once, not twice.
func (s *site) writeFiller(ctx context.Context, at string) error {
	size := disk.DefaultESP
	for n, parts := range map[string]int64{"1": 2, "2": 3} { // halves
		r, err := s.Open(ctx, n)
		if err != nil {
			return err
		}
		size -= r.Document.UKI.Size * parts / 2
	}
	filler := s.Path("filler.bin")
	if err := os.WriteFile(filler, nil, 0o600); err != nil {
		return err
	}
	if err := os.Truncate(filler, size); err != nil {
		return err
	}
	return e2e.Tool(ctx, "mcopy", "-i", at, filler, "::/filler.bin")
}
