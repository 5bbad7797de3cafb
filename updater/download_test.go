package updater_test

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"

	"roost/images"
	"roost/updater"
	"roost/updater/boot"
)

// thinLink delivers a machine's UKI in single bytes, and calls between before each. Its EFI system partition fails
// where the real one would wait.
type thinLink struct {
	*machine
	between func()
	uki     io.Reader
	busy    sync.Mutex
}

func (l *thinLink) Use(ctx context.Context, f func(boot.ESP) error) error {
	if !l.busy.TryLock() {
		return errors.New("the EFI system partition is in use")
	}
	defer l.busy.Unlock()
	return l.esp.Use(ctx, f)
}

func (l *thinLink) Open(ctx context.Context, reference string) (*updater.Source, error) {
	source, err := l.machine.Open(ctx, reference)
	if err != nil {
		return nil, err
	}
	open := source.Open
	source.Open = func(ctx context.Context, kind images.Kind) (_ io.ReadCloser, err error) {
		l.uki, err = open(ctx, kind)
		return io.NopCloser(l), err
	}
	return source, nil
}

func (l *thinLink) Read(p []byte) (int, error) {
	l.between()
	return l.uki.Read(p[:1])
}

// TestRequestsDuringDownloadOfUKI repeats the request for an update, and then aborts it, which ends the download.
func TestRequestsDuringDownloadOfUKI(t *testing.T) {
	m := start(t)
	reads := 0
	link := &thinLink{machine: m, between: func() {
		var err error
		reads++
		switch reads {
		case 1:
			err = m.updater.Update(t.Context(), "2", false)
		case 2:
			err = m.updater.Rollback(t.Context())
		}
		if err != nil {
			t.Fatalf("request %d: %v", reads, err)
		}
	}}
	m.updater.Fetcher = link
	m.updater.Boot = link
	if err := m.updater.Update(t.Context(), "2", false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	if s := m.updater.Status(); reads != 2 || s.Phase != updater.RolledBack || len(s.Refused) > 0 {
		t.Errorf("after %d reads: %s", reads, m.describe())
	}
	want(t, m, "boot 1 runs 1", "esp: [edge_1.efi]")
}

// TestRetryReusesUKI repeats an update after its rollback. Only a UKI that is damaged is downloaded again, and the
// status shows each download.
func TestRetryReusesUKI(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		m := start(t)
		update := func() (downloaded bool) {
			link := &thinLink{machine: m, between: func() {
				downloaded = true
				if !m.updater.Status().Downloading {
					t.Fatal("the status does not show the download")
				}
			}}
			u := m.updater
			u.Fetcher = link
			if err := errors.Join(u.Clear(manifest("2")), u.Update(t.Context(), "2", false)); err != nil {
				t.Fatal(err)
			}
			m.work(t)
			if u.Status().Downloading {
				t.Error("the status shows a download that has ended")
			}
			want(t, m, "runs 2", "phase committed")
			return downloaded
		}
		first := update()
		if err := m.updater.Rollback(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.work(t)
		want(t, m, "runs 1", "edge_2+0-1.efi")
		if damaged {
			m.esp.Put("edge_2+0-1.efi", []byte("damaged"))
		}
		if second := update(); !first || second != damaged {
			t.Errorf("damaged %t: the first attempt downloaded %t, the second %t", damaged, first, second)
		}
	}
}
