package control

import (
	"log/slog"
	"testing"

	"roost/appliance/linux"
)

// TestRoom follows a disk that fills up and is emptied.
func TestRoom(t *testing.T) {
	free := int64(0)
	r := newDiskReserve(t.TempDir(), slog.New(slog.DiscardHandler))
	r.size = 1 << 20
	r.headroom = 300 << 20
	r.space = func(string) (int64, error) { return free, nil }
	for _, test := range []struct {
		name  string
		free  int64
		start bool // of the store
		kept  bool
		short bool
	}{
		{"at first", 1 << 30, true, true, false},
		{"less, but enough", 200 << 20, false, true, false},
		{"little", 50 << 20, false, true, true},
		{"the engine ended", 10 << 20, true, false, true},
		{"some more", 250 << 20, false, false, true},
		{"plenty", 400 << 20, false, true, false},
	} {
		free = test.free
		if test.start {
			if err := r.releaseIfFull(); err != nil {
				t.Fatal(err)
			}
		}
		told := r.check()
		refused := r.err()
		if linux.Exists(r.path) != test.kept || (told != nil) != test.short || (refused != nil) != test.short {
			t.Errorf("%s: reserve kept %v, told %v, pushes refused with %v",
				test.name, linux.Exists(r.path), told, refused)
		}
	}
}
