package data

import (
	"strings"
	"testing"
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
	if got := s.await(ended); !strings.Contains(got, "save site") || !strings.HasSuffix(got, "forget; prune {7 4 6}") {
		t.Error(got)
	}
	if got := s.runAgain(); strings.Contains(got, "forget") {
		t.Error(got)
	}
}
