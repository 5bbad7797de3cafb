package updater_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"roost/images"
	"roost/images/delta"
	"roost/images/delta/deltatest"
	"roost/updater"
	"roost/updater/boot/boottest"
	"roost/updater/slot"
)

// deltaMachine is a machine whose slots read and verify their content, and whose site has a delta from version 1 to 2.
type deltaMachine struct {
	*slots
	one, two *deltatest.Release
	delta    *delta.Delta
	download func(ctx context.Context) error // of the delta; may be nil
	full     []images.Kind                   // parts that were downloaded in full
}

func newDeltaMachine(t *testing.T) *deltaMachine {
	m := start(t)
	d := &deltaMachine{slots: m.slots, one: deltatest.New(t, "1", 1), two: deltatest.New(t, "2", 1)}
	_, d.one.Parts[images.KindUKI] = boottest.UKI("edge", "1")
	_, d.two.Parts[images.KindUKI] = boottest.UKI("edge", "2")
	document := m.documents["2"]
	document.RootHash = d.two.Document.RootHash
	document.Root = d.two.Document.Root
	document.Verity = d.two.Document.Verity
	m.documents["2"] = document
	d.two.Document = &document
	d.delta = d.two.DeltaFrom(t, d.one)
	m.updater.Fetcher = d
	m.updater.Slots = d
	m.updater.Deltas = t.TempDir()
	if err := m.updater.Update(t.Context(), "2", false); err != nil {
		t.Fatal(err)
	}
	return d
}

func (d *deltaMachine) Open(context.Context, string) (*updater.Source, error) {
	return &updater.Source{Manifest: manifest("2"), Release: *d.two.Document,
		Open: func(_ context.Context, kind images.Kind) (io.ReadCloser, error) {
			d.full = append(d.full, kind)
			return io.NopCloser(bytes.NewReader(d.two.Parts[kind])), nil
		},
		Delta: func(
			ctx context.Context, base images.Digest, dir string, p updater.DeltaProgress,
		) (*delta.Delta, error) {
			if base != manifest("1") {
				return nil, nil
			}
			err := os.MkdirAll(dir, 0o700)
			p(10, 10, 1000)
			if d.download != nil {
				err = d.download(ctx)
			}
			return d.delta, err
		}}, nil
}

func (d *deltaMachine) OpenRoot(id slot.ID) (slot.View, error) {
	if id != slot.A {
		return nil, errors.New("the slot is empty")
	}
	return struct {
		io.ReaderAt
		io.Closer
	}{bytes.NewReader(d.one.Parts[images.KindRoot]), io.NopCloser(nil)}, nil
}

func (d *deltaMachine) Write(ctx context.Context, id slot.ID, c slot.Content) error {
	for _, kind := range []images.Kind{images.KindRoot, images.KindVerity} {
		content, err := c.Open(ctx, kind)
		if err != nil {
			return err
		}
		if got, err := io.ReadAll(content); err != nil || !bytes.Equal(got, d.two.Parts[kind]) {
			return fmt.Errorf("%s is wrong: %v", kind, err)
		}
	}
	return d.slots.Write(ctx, id, c)
}

// advance performs actions until the machine reaches a phase, or else until it restarts.
func (d *deltaMachine) advance(t *testing.T, phase updater.Phase) updater.State {
	t.Helper()
	u := d.machine.updater
	for u.Status().Phase != phase && !d.machine.rebooting {
		if more, err := u.Advance(t.Context()); !more && !d.machine.rebooting || err != nil {
			t.Fatalf("%v in\n%s", err, d.machine.describe())
		}
	}
	return u.Status()
}

// change alters the patch of one part.
func (d *deltaMachine) change(kind images.Kind, how func([]byte) []byte) {
	open := d.delta.Patch
	d.delta.Patch = func(ctx context.Context, k images.Kind) (io.ReadCloser, error) {
		patch, err := open(ctx, k)
		if k != kind || err != nil {
			return patch, err
		}
		data, err := io.ReadAll(patch)
		return io.NopCloser(bytes.NewReader(how(data))), err
	}
}

func TestDeltaFallsBack(t *testing.T) {
	truncate := func(b []byte) []byte { return b[:len(b)-1] }
	for name, fault := range map[string]func(*deltaMachine){
		"no fault":       nil,
		"truncated root": func(d *deltaMachine) { d.change(images.KindRoot, truncate) },
		"truncated UKI":  func(d *deltaMachine) { d.change(images.KindUKI, truncate) },
		"another UKI":    func(d *deltaMachine) { d.delta = other(t, d) },
		"wrong salt":     func(d *deltaMachine) { d.delta.Config.Salt = nil },
		"no delta":       func(d *deltaMachine) { d.delta = nil },
		"damaged base": func(d *deltaMachine) {
			intact := deltatest.New(t, "1", 1)
			intact.Parts[images.KindUKI] = d.one.Parts[images.KindUKI]
			d.delta = d.two.DeltaFrom(t, intact)
			clear(d.one.Parts[images.KindRoot][:512<<10])
		},
		"full disk": func(d *deltaMachine) {
			d.download = func(context.Context) error { return errors.New("no space left on device") }
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDeltaMachine(t)
			if fault != nil {
				fault(d)
			}
			s := d.advance(t, updater.Trial)
			if slices.Contains(d.full, images.KindRoot) != (fault != nil) || (s.Saved == 0) != (fault != nil) ||
				fault == nil && len(d.full) > 0 {
				t.Errorf("downloaded %v, and saved %d bytes", d.full, s.Saved)
			}
			if left, err := os.ReadDir(d.machine.updater.Deltas); len(left) > 0 || err != nil {
				t.Errorf("left %v, %v", left, err)
			}
			d.machine.on(t, 0)
			d.machine.work(t)
			want(t, d.machine, "runs 2", "phase committed")
			if saved := d.machine.updater.Status().Saved; saved != s.Saved {
				t.Errorf("saved %d bytes before the restart, and %d after it", s.Saved, saved)
			}
		})
	}
}

// TestStageByDelta checks that staging downloads only the delta, and the full image if the delta is damaged.
func TestStageByDelta(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := newDeltaMachine(t)
			dir := filepath.Join(t.TempDir(), "staged")
			if damaged {
				d.change(images.KindRoot, func(b []byte) []byte { return b[:len(b)-1] })
			}
			stage := updater.NewStage(d, dir, slog.New(slog.DiscardHandler))
			stage.Engine = d.machine.updater
			stage.Space = func(string) (int64, int64, error) { return 1 << 40, 1 << 40, nil }
			stage.Set(updater.StageOrder{ID: "1", Reference: "2"})
			go stage.Run(t.Context())
			synctest.Wait()
			root, err := os.ReadFile(filepath.Join(dir, d.two.Document.Root.Digest.Hex()))
			s := stage.Status()
			if !s.Complete || s.Stored != s.Size || !bytes.Equal(root, d.two.Parts[images.KindRoot]) {
				t.Errorf("status %+v, root: %v", s, err)
			}
			if left, _ := os.ReadDir(dir + ".delta"); len(left) > 0 || (len(d.full) > 0) != damaged {
				t.Errorf("damaged %t: downloaded %v, and left %v", damaged, d.full, left)
			}
		})
	}
}

// other returns a valid delta that produces a different UKI.
func other(t *testing.T, d *deltaMachine) *delta.Delta {
	forged := &deltatest.Release{Document: d.two.Document, Parts: maps.Clone(d.two.Parts)}
	forged.Parts[images.KindUKI] = make([]byte, d.two.Document.UKI.Size)
	return forged.DeltaFrom(t, d.one)
}

// TestDeltaInterrupted checks that a stopped daemon keeps its download, and that a UKI which a power cut has damaged
// is downloaded.
func TestDeltaInterrupted(t *testing.T) {
	d := newDeltaMachine(t)
	u := d.machine.updater
	stale := filepath.Join(u.Deltas, "aborted")
	own := filepath.Join(u.Deltas, manifest("2").Hex())
	if err := os.Mkdir(stale, 0o700); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	d.download = func(ctx context.Context) error { stop(); return ctx.Err() }
	if _, err := u.Advance(ctx); !errors.Is(err, context.Canceled) || d.written > 0 || len(d.full) > 0 {
		t.Fatalf("wrote %d slots, and downloaded %v: %v", d.written, d.full, err)
	}
	if left, _ := filepath.Glob(filepath.Join(u.Deltas, "*")); !slices.Equal(left, []string{own}) {
		t.Errorf("the directory has %v", left)
	}
	d.download = nil
	d.advance(t, updater.Verified)
	if err := os.Truncate(filepath.Join(own, string(images.KindUKI)), 10); err != nil {
		t.Fatal(err)
	}
	d.advance(t, updater.Trial)
	if !slices.Equal(d.full, []images.Kind{images.KindUKI}) {
		t.Errorf("downloaded %v", d.full)
	}
}
