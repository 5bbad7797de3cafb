package statedir

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/backup/tarstream"
	"roost/images"
)

func check(t testing.TB, failures ...error) {
	t.Helper()
	if err := errors.Join(failures...); err != nil {
		t.Fatal(err)
	}
}

// service writes its two files whenever it is not frozen, which is at the last and at the first moment.
type service struct {
	dir     string
	writes  int
	refusal error
	events  []string
}

func (s *service) write() error {
	s.writes++
	text := bytes.Repeat([]byte("x"), s.writes)
	return errors.Join(os.WriteFile(s.dir+"/db", text, 0o600), os.WriteFile(s.dir+"/wal", text, 0o600))
}

func (s *service) Freeze(context.Context, string) error {
	s.events = append(s.events, "freeze")
	return s.write()
}

func (s *service) Stop(context.Context, string, []string) error {
	s.events = append(s.events, "stop")
	return s.refusal
}

func (s *service) Release() error {
	s.events = append(s.events, "release")
	return s.write()
}

func newService(t testing.TB) *service {
	s := &service{dir: filepath.Join(t.TempDir(), "till")}
	check(t, os.Mkdir(s.dir, 0o700), s.write())
	return s
}

func contents(t *testing.T, stream io.Reader) map[string]string {
	files := map[string]string{}
	for r := tarstream.NewReader(stream); ; {
		h, err := r.Next()
		if err == io.EOF {
			return files
		}
		check(t, err)
		text, err := io.ReadAll(r)
		check(t, err)
		files[h.Name] = string(text)
	}
}

func TestBackupHasFilesOfFrozenInstant(t *testing.T) {
	var stream bytes.Buffer
	s := newService(t)
	check(t, save(t.Context(), s, request{Path: s.dir}, &stream))
	want := map[string]string{"./": "", "./db": "xx", "./wal": "xx"}
	if got := contents(t, &stream); !maps.Equal(got, want) || !slices.Equal(s.events, []string{"freeze", "release"}) {
		t.Errorf("got %q after %q", got, s.events)
	}
}

func TestIdleFilesAreNeitherFrozenNorCopied(t *testing.T) {
	s := newService(t)
	idle, err := openSnapshot(request{Path: s.dir})
	check(t, err)
	defer idle.close()
	idle.now = func() time.Time { return time.Now().Add(2 * activeAge) }
	check(t, idle.take(t.Context(), s), idle.send(t.Context(), tarstream.NewWriter(io.Discard)))
	if len(s.events) > 0 || idle.used > 0 {
		t.Errorf("%d bytes were copied, with %q", idle.used, s.events)
	}
	check(t, s.write())
	if err := idle.send(t.Context(), tarstream.NewWriter(io.Discard)); !errors.Is(err, errChanged) {
		t.Errorf("after a change: %v", err)
	}
}

// stream returns one with a root and further entries, whose content is zeros.
func stream(t testing.TB, headers ...tar.Header) []byte {
	var out bytes.Buffer
	w := tarstream.NewWriter(&out)
	for _, h := range append([]tar.Header{{Name: "./", Typeflag: tar.TypeDir}}, headers...) {
		h.Mode = 0o700
		h.Uid = os.Getuid()
		h.Gid = os.Getgid()
		check(t, w.KeepAlive(), w.Add(h, bytes.NewReader(make([]byte, h.Size))))
	}
	check(t, w.End())
	return out.Bytes()
}

func TestFailedRestoreChangesNothing(t *testing.T) {
	complete := stream(t, tar.Header{Name: "./new", Size: 600})
	inputs := [][]byte{complete} // its service cannot be stopped
	for size := 0; size < len(complete)-512; size += 256 {
		inputs = append(inputs, complete[:size])
	}
	for i, input := range inputs {
		s := newService(t)
		if i == 0 {
			s.refusal = errors.New("in use")
		}
		err := restore(t.Context(), s, request{Path: s.dir, ID: "id", Replace: true}, bytes.NewReader(input))
		left, _ := filepath.Glob(s.dir + "*/*")
		if err == nil || !slices.Equal(left, []string{s.dir + "/db", s.dir + "/wal"}) {
			t.Errorf("%d bytes: %v, with %q", len(input), err, left)
		}
	}
}

func FuzzRestoreStaysInDirectory(f *testing.F) {
	f.Add(stream(f, tar.Header{Name: "./../escaped"}))
	f.Add(stream(f, tar.Header{Name: "./../escaped", Typeflag: tar.TypeFifo}))
	f.Add(stream(f, tar.Header{Name: "./up", Typeflag: tar.TypeSymlink, Linkname: ".."},
		tar.Header{Name: "./up/escaped"}))
	f.Fuzz(func(t *testing.T, input []byte) {
		s := newService(t)
		_ = restore(t.Context(), s, request{Path: s.dir, ID: "id", Replace: true}, bytes.NewReader(input))
		siblings, err := os.ReadDir(filepath.Dir(s.dir))
		check(t, err)
		for _, sibling := range siblings {
			if !strings.HasPrefix(sibling.Name(), "till") {
				t.Errorf("it has created %s", sibling.Name())
			}
		}
	})
}

func TestReplacedFilesExpire(t *testing.T) {
	s := newService(t)
	check(t, os.Mkdir(s.dir+asideSuffix+"by-hand", 0o700),
		restore(t.Context(), s, request{Path: s.dir, ID: "id", Replace: true}, bytes.NewReader(stream(t))))
	for _, c := range []struct {
		age  time.Duration
		want int
	}{{asideAge - time.Hour, 3}, {asideAge + time.Hour, 2}} {
		check(t, removeExpired(s.dir, time.Now().Add(c.age)))
		if left, _ := filepath.Glob(s.dir + "*"); len(left) != c.want {
			t.Errorf("after %v: %q", c.age, left)
		}
	}
}

func TestDeclared(t *testing.T) {
	components := []images.Component{
		{Name: "kubernetes", State: []images.StateDir{{Path: "/var/lib/containerd"}}},
		{Name: "kubernetes-dashboard", State: []images.StateDir{{Path: "/var/lib/dashboard"}}},
		{Name: "recipe", State: []images.StateDir{
			{Path: "/var/cache/shop", Rollback: "drop"}, {Path: "/var/lib"}, {Path: "/var/lib/db"},
			{Path: "/var/lib/db-2"}, {Path: "/var/lib/db/web"}, {Path: "/var/lib/roost/control/offsite"},
		}},
	}
	groups := []images.Service{{Name: "web"}}
	for _, name := range []string{"db", "broker", "openstack"} {
		groups = append(groups, images.Service{Name: name, Data: images.ServiceData{Path: "/var/lib/" + name}})
	}
	want := []string{"/var/lib/broker", "/var/lib/dashboard", "/var/lib/db", "/var/lib/db-2"}
	if got := Declared(components, groups); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
