package support

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"roost/appliance/api"
)

func TestHostsAreAskedInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hosts []api.Host
		var names []string
		for i := range 20 {
			names = append(names, fmt.Sprint("worker-", i))
			hosts = append(hosts, api.Host{Name: names[i]})
		}
		a := &archive{}
		var waiting atomic.Int32
		respond := make(chan struct{})
		go a.addHosts(t.Context(), hosts, func(p *part, _ context.Context, h *api.Host) {
			waiting.Add(1)
			<-respond
			p.missing = append(p.missing, h.Name)
		})
		for _, want := range []int32{8, 8, 4} {
			synctest.Wait()
			got := waiting.Swap(0)
			if got != want {
				t.Errorf("%d hosts are asked at a time, want %d", got, want)
			}
			for range got {
				respond <- struct{}{}
			}
		}
		synctest.Wait()
		if !slices.Equal(a.missing, names) {
			t.Errorf("the bundle has the hosts in the order %v", a.missing)
		}
	})
}
