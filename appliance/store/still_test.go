package store

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestPeekIsExact compares hosts and configurations in memory with those in the engine, while this process and others
// change them, their parts and other tables.
func TestPeekIsExact(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	random := rand.New(rand.NewPCG(3, 4))
	for step := range 300 {
		id, text := fmt.Sprint(random.IntN(8)), fmt.Sprint(step)
		changes := []func(tx *Tx){
			func(tx *Tx) { Hosts().Put(tx, &api.Host{ID: id, Name: text}) },
			func(tx *Tx) { Hosts().Delete(tx, id) },
			func(tx *Tx) { See(tx, Sighting{Host: id, LastSeen: time.Unix(int64(step), 0).UTC()}) },
			func(tx *Tx) { Configs().PutAs(tx, id, &spec.Config{Hostname: text}) },
			func(tx *Tx) { Alarms().Put(tx, &api.Alarm{ID: text}) },
		}
		var err error
		if n := random.IntN(len(changes) + 1); n < len(changes) {
			_, err = s.Update(t.Context(), func(tx *Tx) error { changes[n](tx); peekAll(t, tx); return nil })
		} else { // another member
			host := clientv3.OpPut(Hosts().key(id), fmt.Sprintf(`{"id":%q,"name":%q}`, id, text))
			_, err = s.client.Txn(t.Context()).Then(host, clientv3.OpPut(guard, "1")).Commit()
		}
		if err != nil {
			t.Fatal(err)
		}
		err = s.Recent(t.Context(), func(tx *Tx) error {
			peekAll(t, tx)
			Configs().Scan(tx)
			hosts := Hosts().Scan(tx)
			if want := Hosts().List(tx); len(hosts)+len(want) > 0 && !reflect.DeepEqual(hosts, want) {
				t.Errorf("%d hosts in memory, %d in the engine, or others", len(hosts), len(want))
			}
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
