package store

import (
	"context"
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"roost/appliance/api"
)

func opened(t *testing.T) *Store {
	t.Helper()
	s, err := Open(t.Context(), Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// TestUpdatesWaitSideBySide has one update wait for the engine, as it does without a quorum, and others come meanwhile.
func TestUpdatesWaitSideBySide(t *testing.T) {
	s := opened(t)
	called := false
	note := func(tx *Tx) error { called = true; Hosts().Put(tx, &api.Host{ID: "a"}); return nil }
	s.mu.Lock() // its turn
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Update(ctx, note); !errors.Is(err, context.Canceled) || called {
		t.Errorf("one that gave up is told %v", err)
	}
	s.mu.Unlock()
	tx, err := s.begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	faults := s.faults.Load()
	s.faults.Add(1) // the one before could not be decided about
	if _, done, err := s.commit(t.Context(), tx, nil, faults, note); done || called || err != nil {
		t.Errorf("the next waits for the engine in its turn: %v %v %v", done, called, err)
	}
	if _, err := s.Update(t.Context(), note); err != nil || !called {
		t.Errorf("when the engine is back: %v", err)
	}
}

// lateCancel is a canceled context whose Done channel no select chooses, as happens when another case is ready too.
type lateCancel struct{ context.Context }

func (lateCancel) Err() error { return context.Canceled }

func TestCanceledUpdateDoesNotRun(t *testing.T) {
	_, err := opened(t).Update(lateCancel{t.Context()}, func(*Tx) error { return errors.New("the update ran") })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Update returned %v, want %v", err, context.Canceled)
	}
}

// TestFullStoreKeepsOtherAlarms has a store run full in which a member is known to be corrupt.
func TestFullStoreKeepsOtherAlarms(t *testing.T) {
	s := opened(t)
	for _, alarm := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		request := &pb.AlarmRequest{
			Action:   pb.AlarmRequest_ACTIVATE,
			MemberID: uint64(s.etcd.Server.MemberID()),
			Alarm:    alarm,
		}
		if _, err := s.etcd.Server.Alarm(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.disarmNoSpace(t.Context()); err != nil {
		t.Fatal(err)
	}
	alarms, err := s.client.AlarmList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(alarms.Alarms) != 1 || alarms.Alarms[0].Alarm != pb.AlarmType_CORRUPT {
		t.Errorf("of the alarms that it is full and that a member is corrupt, these stand: %v", alarms.Alarms)
	}
}

// TestFullStoreUpdatesOnce counts in a store that runs full time and again. The engine may commit a change and say that
// there was no room for it.
func TestFullStoreUpdatesOnce(t *testing.T) {
	s, err := Open(t.Context(), Config{Dir: t.TempDir(), Name: "a", Quota: 4 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	type count struct {
		N    int
		Text string
	}
	counts := TableOf[count]("count")
	for want := 1; want <= 300; want++ {
		n := 0
		if _, err := s.Update(t.Context(), func(tx *Tx) error {
			n = 1
			if last := counts.Get(tx, "one"); last != nil {
				n = last.N + 1
			}
			counts.PutAs(tx, "one", &count{n, strings.Repeat("x", 100<<10)})
			return nil
		}); err != nil {
			t.Fatalf("update %d: %v", want, err)
		}
		if n != want {
			t.Fatalf("update %d was made %d times", want, n-want+1)
		}
	}
}
