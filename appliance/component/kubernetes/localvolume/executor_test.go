package localvolume

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component/volume/local"
	"roost/appliance/component/volume/local/localtest"
)

func TestExecuteOrders(t *testing.T) {
	pool := local.Pool{Dir: filepath.Join(localtest.Mount(t, t.TempDir()).Dir, "volumes")}
	check := func(orders Orders, enabled bool, have, refused string) poolReport {
		t.Helper()
		r, err := ExecuteOrders(pool, orders, enabled)
		if err != nil || strings.Join(slices.Sorted(maps.Keys(r.Sizes)), "") != have ||
			strings.Join(slices.Sorted(maps.Keys(r.Refused)), "") != refused {
			t.Fatalf("got %+v, %v; want %q, and %q refused", r, err, have, refused)
		}
		return r
	}
	create := Order{Size: 128 << 20, Create: true}
	check(Orders{"a": create, "b": create, "c": create, "lost": {Size: 1 << 20}}, true, "ab", "c")
	if _, err := pool.Use("a", func(local.Volume) error { return nil }); err != nil {
		t.Fatal(err)
	}
	check(nil, true, "ab", "")     // the node has registered again
	check(Orders{}, true, "a", "") // the cluster was restored from an older backup
	r := check(Orders{"a": {Size: 160 << 20}, "b": create}, false, "a", "b")
	if r.Available != 0 || r.Sizes["a"] != 160<<20 {
		t.Errorf("while it is disabled: %+v", r)
	}
	check(Orders{"a": {Delete: true}}, true, "", "")
}
