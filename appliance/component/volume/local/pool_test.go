package local

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"roost/appliance/component/volume/local/localtest"
)

const mib = 1 << 20

func newPool(t *testing.T) Pool {
	return Pool{Dir: filepath.Join(localtest.Mount(t, t.TempDir()).Dir, "volumes")}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestHeadroom(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct{ used, free, want int64 }{{10, 90, 60}, {70, 30, 0}, {90, 10, -20}, {1, 4, 2}} {
		if got := headroom(c.used*gib, c.free*gib); got != c.want*gib {
			t.Errorf("%+v: got %d bytes", c, got)
		}
	}
}

// TestSpaceIsPromisedOnce also frees the blocks of a volume, as a pod's discard does.
func TestSpaceIsPromisedOnce(t *testing.T) {
	p := newPool(t)
	must(t, p.Create("a", 200*mib))
	must(t, p.Create("a", 100*mib))
	v, err := p.Find("a")
	if err != nil || v.Size != 200*mib || v.Holes != 0 {
		t.Fatalf("got %+v, %v", v, err)
	}
	f, err := os.OpenFile(v.Path, os.O_RDWR, 0)
	must(t, err)
	must(t, unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, v.Size))
	must(t, f.Close())
	for _, err := range []error{p.Create("b", 200*mib), p.Grow("a", 400*mib)} {
		if !errors.Is(err, ErrNoSpace) {
			t.Errorf("got %v, want a refusal", err)
		}
	}
	must(t, p.Grow("a", 0))
	if all, err := p.List(); err != nil || len(all) != 1 || all["a"] != v {
		t.Errorf("got %+v, %v; want only %+v", all, err, v)
	}
	must(t, p.Delete("a"))
	must(t, p.Create("b", 200*mib))
}

func TestLimit(t *testing.T) {
	p := newPool(t)
	p.Limit = 100 * mib
	must(t, p.Create("a", 60*mib))
	if left, err := p.Available(); left != 40*mib || !errors.Is(p.Create("b", 60*mib), ErrNoSpace) {
		t.Errorf("%d bytes are left: %v", left, err)
	}
	p.Limit = 50 * mib
	must(t, p.Grow("a", 0)) // an existing volume keeps its space
}

func TestUsedVolumeIsKept(t *testing.T) {
	p := newPool(t)
	must(t, p.Delete("a"))
	must(t, p.Create("a", mib))
	formats := 0
	interrupted := errors.New("interrupted")
	for _, want := range []error{interrupted, nil, nil} {
		if _, err := p.Use("a", func(Volume) error { formats++; return want }); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	must(t, p.Discard("a"))
	if v, err := p.Find("a"); err != nil || !v.Used || formats != 2 {
		t.Errorf("got %+v, %v after %d formats", v, err, formats)
	}
}

func TestInvalidNames(t *testing.T) {
	p := newPool(t)
	must(t, p.Create("a", mib))
	for _, name := range []string{"", ".", "..", "../volumes/a", "a.unused", "-a"} {
		if _, err := p.Find(name); !errors.Is(err, fs.ErrNotExist) || p.Create(name, mib) == nil {
			t.Errorf("%q is accepted: %v", name, err)
		}
		must(t, p.Delete(name))
	}
	if all, err := p.List(); len(all) != 1 {
		t.Errorf("got %+v, %v", all, err)
	}
}
