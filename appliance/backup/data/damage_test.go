package data

import (
	"context"
	"errors"
	"strings"
	"testing"

	"roost/appliance/backup/worker"
)

func TestDamagedBackupsAreDeletedOnlyOnRequest(t *testing.T) {
	s := newSite(t)
	s.configure(settings())
	if got := s.await(ended); strings.Contains(got, "forget") {
		t.Error(got)
	}
	if _, err := s.ForgetDamaged(t.Context(), alice); err != nil {
		t.Fatal(err)
	}
	got := s.await(ended)
	if !strings.Contains(got, "save site") || !strings.HasSuffix(got, "forget; prune {36 7 4 6}") {
		t.Error(got)
	}
	if got := s.runAgain(); strings.Contains(got, "forget") {
		t.Error(got)
	}
}

func TestFailedItemKeepsDamagedBackups(t *testing.T) {
	s := newSite(t)
	s.configure(settings())
	s.await(ended)
	s.with(func() { s.onSave = func(context.Context, *worker.Item) error { return errors.New("no room") } })
	if _, err := s.ForgetDamaged(t.Context(), alice); err != nil {
		t.Fatal(err)
	}
	if got := s.await(ended); strings.Contains(got, "forget") {
		t.Error(got)
	}
	if status, err := s.Status(t.Context()); err != nil || status.Run.Error != errNotRepaired.Error() {
		t.Errorf("got %+v, %v", status, err)
	}
}
