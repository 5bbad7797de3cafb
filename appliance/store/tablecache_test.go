package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestScanIsExact compares what memory has with what the engine has, while this process and others change it.
func TestScanIsExact(t *testing.T) {
	s, err := Open(t.Context(), Config{Dir: t.TempDir(), Name: "c1"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 300 {
		id := fmt.Sprintf("%02d", random.IntN(30))
		if random.IntN(5) == 0 { // another member
			text := fmt.Sprintf(`{"id":%q,"text":"%d"}`, id, step)
			_, err = s.client.Txn(t.Context()).Then(clientv3.OpPut(Alarms().key(id), text), clientv3.OpPut(guard, "1")).
				Commit()
		} else {
			_, err = s.Update(t.Context(), func(tx *Tx) error {
				if random.IntN(3) == 0 {
					Alarms().Delete(tx, id)
				} else {
					Alarms().Put(tx, &api.Alarm{ID: id, Condition: api.Condition{Text: fmt.Sprint(step)}})
				}
				return nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		if random.IntN(3) == 0 {
			continue
		}
		err = s.View(t.Context(), func(tx *Tx) error {
			got := Alarms().Scan(tx)
			again := Alarms().Scan(tx)
			want := Alarms().List(tx)
			if !reflect.DeepEqual(got, want) && len(got)+len(want) > 0 {
				t.Errorf("step %d: %d alarms in memory, %d in the engine, or others", step, len(got), len(want))
			}
			if len(got) > 0 && &got[0] != &again[0] {
				t.Errorf("step %d: it is read twice", step)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestPeekIsExact compares hosts and configurations in memory with those in the engine, while this process and others
// change them, their parts and other tables.
func TestPeekIsExact(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	random := rand.New(rand.NewPCG(3, 4))
	errAborted := errors.New("aborted")
	for step := range 300 {
		id := fmt.Sprint(random.IntN(8))
		text := fmt.Sprint(step)
		changes := []func(tx *Tx){
			func(tx *Tx) { Hosts().Put(tx, &api.Host{ID: id, Name: text}) },
			func(tx *Tx) { Hosts().Delete(tx, id) },
			func(tx *Tx) { SetLastSeen(tx, id, time.Unix(int64(step), 0).UTC(), nil) },
			func(tx *Tx) { Configs().PutAs(tx, id, &spec.Config{Hostname: text}) },
			func(tx *Tx) { Configs().Delete(tx, id) },
			func(tx *Tx) { Alarms().Put(tx, &api.Alarm{ID: text}) },
		}
		var err error
		if n := random.IntN(len(changes) + 1); n < len(changes) {
			abort := random.IntN(4) == 0
			_, err = s.Update(t.Context(), func(tx *Tx) error {
				changes[n](tx)
				peekAll(t, tx)
				if abort { // its writes must be visible to its own scans, and must not stay in the cache
					scanAll(t, tx)
					return errAborted
				}
				return nil
			})
		} else { // another member
			host := clientv3.OpPut(Hosts().key(id), fmt.Sprintf(`{"id":%q,"name":%q}`, id, text))
			_, err = s.client.Txn(t.Context()).Then(host, clientv3.OpPut(guard, "1")).Commit()
		}
		if err != nil && !errors.Is(err, errAborted) {
			t.Fatal(err)
		}
		if random.IntN(3) == 0 {
			continue
		}
		err = s.LeaseView(t.Context(), func(tx *Tx) error {
			peekAll(t, tx)
			scanAll(t, tx)
			hosts := Hosts().Scan(tx)
			if len(hosts) > 0 && Hosts().Peek(tx, hosts[0].ID) != hosts[0] {
				t.Error("a host is read twice")
			}
			return nil
		})
		if err != nil || t.Failed() {
			t.Fatalf("step %d: %v", step, err)
		}
	}
}

// scanAll compares Scan with List, and then reorders the results in place, as callers may for these tables.
func scanAll(t *testing.T, tx *Tx) {
	t.Helper()
	hosts := Hosts().Scan(tx)
	configs := Configs().Scan(tx)
	if want := Hosts().List(tx); len(hosts)+len(want) > 0 && !reflect.DeepEqual(hosts, want) {
		t.Errorf("the %d cached hosts differ from the %d in etcd", len(hosts), len(want))
	}
	if want := Configs().List(tx); len(configs)+len(want) > 0 && !reflect.DeepEqual(configs, want) {
		t.Errorf("the %d cached configurations differ from the %d in etcd", len(configs), len(want))
	}
	slices.Reverse(hosts)
	slices.Reverse(configs)
}

func peekAll(t *testing.T, tx *Tx) {
	t.Helper()
	for i := range 8 {
		id := fmt.Sprint(i)
		if got, want := Hosts().Peek(tx, id), Hosts().Get(tx, id); !reflect.DeepEqual(got, want) {
			t.Errorf("host %s is %+v, want %+v", id, got, want)
		}
		if got, want := Configs().Peek(tx, id), Configs().Get(tx, id); !reflect.DeepEqual(got, want) {
			t.Errorf("configuration %s is %+v, want %+v", id, got, want)
		}
	}
}

// TestUnreadTableIsEvicted writes many objects to a table that was scanned once. The cache must not keep them all.
func TestUnreadTableIsEvicted(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	numbers := TableOf[int]("number")
	update := func(f func(tx *Tx)) {
		t.Helper()
		if _, err := s.Update(t.Context(), func(tx *Tx) error { f(tx); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	update(func(tx *Tx) { numbers.PutAs(tx, "first", new(int)) })
	update(func(tx *Tx) { numbers.Scan(tx) })
	if s.cache.tables[numbers.kind] == nil {
		t.Fatal("Scan did not cache the table")
	}
	update(func(tx *Tx) {
		for n := range 2 * maxPending {
			numbers.PutAs(tx, fmt.Sprint(n), &n)
		}
	})
	if s.cache.tables[numbers.kind] != nil {
		t.Error("the table is still cached")
	}
	update(func(tx *Tx) {
		if n := len(numbers.Scan(tx)); n != 2*maxPending+1 {
			t.Errorf("Scan returned %d objects", n)
		}
	})
}

// countingKV counts the reads of an etcd client.
type countingKV struct {
	clientv3.KV
	reads atomic.Int64
}

func (kv *countingKV) Get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	kv.reads.Add(1)
	return kv.KV.Get(ctx, key, opts...)
}

// TestTransactionKeepsTables commits during a read transaction. The transaction must use the cache all the same,
// and must not see the commit.
func TestTransactionKeepsTables(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	const hosts = 20
	write := func(text string, n int) {
		t.Helper()
		_, err := s.Update(t.Context(), func(tx *Tx) error {
			for i := range n {
				id := fmt.Sprintf("%02d", i)
				Hosts().Put(tx, &api.Host{ID: id, Name: text})
				Configs().PutAs(tx, id, &spec.Config{Hostname: text})
				tx.Reconcile("test", "host/"+id, []api.Condition{{Kind: "custom", Entity: "host/" + id, Text: text}})
			}
			return nil
		})
		if err == nil { // moves the cache to the new revision
			err = s.View(t.Context(), func(tx *Tx) error { scanAll(t, tx); Alarms().Scan(tx); return nil })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	write("before", hosts)
	err := s.View(t.Context(), func(tx *Tx) error {
		counter := &countingKV{KV: tx.client.KV}
		tx.client = &clientv3.Client{KV: counter}
		Configs().Scan(tx) // from the cache; the other tables are first read after the commit
		write("after", hosts+1)
		for _, h := range Hosts().Scan(tx) {
			tx.Reconcile("other", "host/"+h.ID, []api.Condition{{Kind: "custom", Entity: "host/" + h.ID + "/x"}})
			alarms := AlarmsOn(tx, "host/"+h.ID)
			isOld := func(a *api.Alarm) bool { return a.Text == "before" }
			if len(alarms) != 2 || !slices.ContainsFunc(alarms, isOld) || len(Configs().IDs(tx)) != hosts ||
				Configs().Peek(tx, h.ID).Hostname != "before" || Hosts().Peek(tx, h.ID).Name != "before" ||
				Configs().Last(tx).Hostname != "before" || len(Hosts().Scan(tx)) != hosts {
				t.Errorf("host %s: the transaction does not read its own revision", h.ID)
			}
		}
		if n := len(Alarms().Scan(tx)); n != 2*hosts {
			t.Errorf("Scan returned %d alarms, want the stored and the written ones", n)
		}
		if n := counter.reads.Load(); n != 0 {
			t.Errorf("%d reads, although the cache has the earlier version of each table", n)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestOvertakenTransactionsAreExact begins transactions at many revisions, and uses them later in any order.
func TestOvertakenTransactionsAreExact(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	random := rand.New(rand.NewPCG(5, 6))
	var begun []*Tx
	for step := range 400 {
		id := fmt.Sprint(random.IntN(8))
		text := fmt.Sprint(step)
		changes := []func(tx *Tx){
			func(tx *Tx) { Hosts().Put(tx, &api.Host{ID: id, Name: text}) },
			func(tx *Tx) { Hosts().Delete(tx, id) },
			func(tx *Tx) { SetLastSeen(tx, id, time.Unix(int64(step), 0).UTC(), nil) },
			func(tx *Tx) { Configs().PutAs(tx, id, &spec.Config{Hostname: text}) },
			func(tx *Tx) { Configs().Delete(tx, id) },
		}
		_, err := s.Update(t.Context(), func(tx *Tx) error {
			changes[random.IntN(len(changes))](tx)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		tx, err := s.begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		begun = append(begun, tx)
		if random.IntN(2) == 0 {
			old := s.open(t.Context(), begun[max(0, len(begun)-1-random.IntN(3)*random.IntN(8))].head)
			peekAll(t, old)
			scanAll(t, old)
			if old.err != nil || t.Failed() {
				t.Fatalf("step %d: %v", step, old.err)
			}
		}
	}
}

// TestReaderAwaitsCommit begins a transaction after etcd has applied a commit, but before the cache has it.
func TestReaderAwaitsCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cache{}
		done := c.announce(&Tx{head: head{guard: 7}})
		var readers atomic.Int32
		for _, guard := range []int64{7, 8} {
			go func() {
				c.await(t.Context(), guard)
				readers.Add(1)
			}()
		}
		synctest.Wait()
		if n := readers.Load(); n != 1 {
			t.Errorf("%d readers have begun, want the one that does not see the commit", n)
		}
		done()
		synctest.Wait()
		if n := readers.Load(); n != 2 {
			t.Errorf("%d readers have begun after the commit", n)
		}
	})
}

// TestDigestsFollowTheChange counts the alarms that are digested again after one has changed.
func TestDigestsFollowTheChange(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	report := func(host, disks int) {
		t.Helper()
		root := fmt.Sprint("host/", host)
		var conditions []api.Condition
		for i := range disks {
			conditions = append(conditions, api.Condition{Kind: "custom", Entity: fmt.Sprint(root, "/disk/", i)})
		}
		_, err := s.Update(t.Context(), func(tx *Tx) error {
			tx.Reconcile("test", root, conditions)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	check := func(wantTotal, wantDigested int) {
		t.Helper()
		var total, digested int
		count := func(_ string, alarms []*api.Alarm) *int {
			digested += len(alarms)
			return new(len(alarms))
		}
		err := s.View(t.Context(), func(tx *Tx) error {
			for _, n := range DigestAlarms(tx, count) {
				total += *n
			}
			return nil
		})
		if err != nil || total != wantTotal || digested != wantDigested {
			t.Errorf("digested %d of %d alarms, want %d of %d: %v", digested, total, wantDigested, wantTotal, err)
		}
	}
	for host := range 10 {
		report(host, 5)
	}
	check(50, 50)
	check(50, 0)
	report(3, 6)
	check(51, 6)
	report(4, 0)
	check(46, 0)
}

// TestPrime checks that the cache takes a primed object, unless the transaction has replaced its record.
func TestPrime(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	lines := []string{"10.0.0.1 one"}
	for _, f := range []func(tx *Tx){
		func(tx *Tx) { Configs().PutAs(tx, "first", &spec.Config{}) },
		func(tx *Tx) {
			Configs().Scan(tx)
			for _, id := range []string{"kept", "replaced", "deleted"} {
				c := &spec.Config{Hostname: id, Shared: spec.Shared{Hosts: lines}}
				Configs().PutAs(tx, id, c)
				Configs().Prime(tx, id, c)
			}
			Configs().PutAs(tx, "replaced", &spec.Config{Hostname: "other"})
			Configs().Delete(tx, "deleted")
		},
		func(tx *Tx) {
			scanAll(t, tx)
			if &Configs().Peek(tx, "kept").Hosts[0] != &lines[0] {
				t.Error("the primed record was decoded")
			}
		},
	} {
		if _, err := s.Update(t.Context(), func(tx *Tx) error { f(tx); return nil }); err != nil {
			t.Fatal(err)
		}
	}
}
