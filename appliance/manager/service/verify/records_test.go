package verify

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/store"
)

// await returns an operation once it satisfies a condition.
func await(t *testing.T, m *Manager, id string, reached func(api.Operation) bool) api.Operation {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	index := operation.NewIndex(m.config.Store, m.OperationSource())
	var last api.Operation
	m.config.Store.Follow(ctx, index.Tables(), 0, time.Minute, func(ctx context.Context) {
		if op, err := index.Get(ctx, id); err == nil {
			last = *op
		}
		if reached(last) {
			cancel()
		}
	})
	if !reached(last) {
		t.Fatalf("the operation is %+v", last)
	}
	return last
}

func runManager(t *testing.T, m *Manager) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { m.Run(t.Context()) })
}

func startVerification(t *testing.T, m *Manager, want api.VerificationRequest) (id string) {
	t.Helper()
	v, err := m.Start(t.Context(), store.Actor{Name: "operator/ann"}, &want)
	if err != nil {
		t.Fatal(err)
	}
	return v.ID
}

// TestCancelChecks cancels checks that wait for a silent host. Release 0.4 must still read the record.
func TestCancelChecks(t *testing.T) {
	m := newManager(t, func(tx *store.Tx) { putHost(tx, "silent", func(*api.Host) {}) })
	runManager(t, m)
	first := startVerification(t, m, api.VerificationRequest{})
	await(t, m, first, func(op api.Operation) bool { return op.Step == "checking the hosts" })
	if _, err := m.OperationSource().Cancel(t.Context(), store.Actor{}, first); err != nil {
		t.Fatal(err)
	}
	if op := await(t, m, first, api.Operation.HasEnded); op.Code != api.CodeCanceled || op.By != "operator/ann" {
		t.Errorf("the operation is %+v", op)
	}
	if v, err := m.Show(t.Context()); err != nil || len(v.Results) > 0 {
		t.Errorf("canceled checks leave %+v, %v", v, err)
	}
	var old api.Verification
	err := m.config.Store.View(t.Context(), func(tx *store.Tx) error {
		text, _ := json.Marshal(runs().Get(tx, "last"))
		return json.Unmarshal(text, &old)
	})
	if err != nil || old.ID != first || old.State != api.Failed || old.Step != "it was canceled" || old.Ended.IsZero() {
		t.Errorf("release 0.4 reads %+v, %v", old, err)
	}

	second := startVerification(t, m, api.VerificationRequest{})
	if op := await(t, m, first, api.Operation.HasEnded); second == first || !op.Canceled {
		t.Errorf("after the next verification, the first is %+v", op)
	}
}

func TestDrillEndsWithUnlock(t *testing.T) {
	m := newManager(t, func(tx *store.Tx) {
		putHost(tx, "worker", func(h *api.Host) {
			h.Lock = &api.Lock{}
			h.Administrative = api.Locked
		})
	})
	runManager(t, m)
	id := startVerification(t, m, api.VerificationRequest{Drill: "worker"})
	await(t, m, id, func(op api.Operation) bool { return strings.Contains(op.Step, "watchdog") })
	_, err := m.OperationSource().Cancel(t.Context(), store.Actor{}, id)
	if !api.CodeNotCancelable.In(err) || !strings.Contains(err.Error(), "roost host unlock worker") {
		t.Errorf("the cancellation returns %v", err)
	}
	_, err = m.config.Store.Update(t.Context(), func(tx *store.Tx) error {
		putHost(tx, "worker", func(*api.Host) {})
		return nil
	})
	op := await(t, m, id, api.Operation.HasEnded)
	if err != nil || op.Error != "the host was unlocked or forgotten" || op.Subject != "host/worker" {
		t.Errorf("the operation is %+v, %v", op, err)
	}
}
