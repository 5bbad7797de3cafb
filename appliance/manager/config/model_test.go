package config

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

// values are a name server, a time server, and the limit of pods: two lists and a field deep in a component.
type values [3]string

func (v values) config() *spec.SiteConfig {
	pods, _ := strconv.Atoi(v[2])
	out := &spec.SiteConfig{Schema: 1, Shared: spec.Shared{DNS: servers(v[0]), NTP: servers(v[1])}}
	out.Kubernetes = &spec.Kubernetes{Kubelet: &spec.Kubelet{MaxPods: pods}}
	return out
}

func (v values) host(id string) *spec.Config {
	out := v.config().Host()
	out.Hostname = id
	return out
}

// modelHost is what a host is expected to have.
type modelHost struct {
	has     values
	own     map[int]string // fields with values of its own
	from    values         // the site's when the host's were derived last
	derived values         // what it had then; with other ones, the release before wrote its record
}

func (h *modelHost) differ(from values) {
	h.own = map[int]string{}
	for i, value := range h.has {
		if value != from[i] {
			h.own[i] = value
		}
	}
}

func (h *modelHost) derive(site values) {
	if h.has != h.derived {
		h.differ(h.from)
	}
	h.has = site
	h.from = site
	for i, value := range h.own {
		h.has[i] = value
	}
	h.derived = h.has
}

// TestHistories holds that hosts have what follows from any order of changes of the site, changes of hosts, ends of
// the process between two transactions, and changes by the release before, which writes nothing but the records of
// hosts.
func TestHistories(t *testing.T) {
	random := rand.New(rand.NewPCG(scenario.Seed(t), 0))
	ids := []string{"c", "v", "w"}
	site := values{"10.0.0.1", "10.0.0.1", "20"}
	hosts := map[string]*modelHost{}
	first := map[string]*spec.Config{}
	for _, id := range ids {
		first[id] = values{}.host(id)
		hosts[id] = &modelHost{}
	}
	o := newTown(t, first)
	if _, err := o.ChangeSite(t.Context(), ann, site.config()); err != nil { // from here on the site has its own
		t.Fatal(err)
	}
	for _, h := range hosts {
		h.derive(site)
	}
	for step := range 200 {
		id := ids[random.IntN(3)]
		field := random.IntN(3)
		value := []string{"", "10.0.0.1", "10.0.0.2"}[random.IntN(3)]
		if field == 2 {
			value = []string{"", "20", "30"}[random.IntN(3)]
		}
		h := hosts[id]
		next := h.has
		next[field] = value
		var did string
		var err error
		switch random.IntN(5) {
		case 0:
			did = "the site changes, and the process ends"
			site[field] = value
			err = o.write(t.Context(), ann, "", replacingSite(site.config()))
		case 1:
			did = "the site changes"
			site[field] = value
			_, err = o.ChangeSite(t.Context(), ann, site.config())
			for _, h := range hosts {
				h.derive(site)
			}
		case 2:
			did = "host " + id + " changes"
			_, err = o.Change(t.Context(), ann, id, next.host(id))
			h.derive(site)
			if h.has != next {
				h.has = next
				h.derived = next
				h.differ(site)
			}
		case 3:
			did = "the release before changes host " + id
			o.update(func(tx *store.Tx) { store.Configs().PutAs(tx, id, next.host(id)) })
			h.has = next
		case 4:
			did = "host " + id + " follows"
			_, err = o.Follow(t.Context(), ann, id, servers("all"))
			h.derive(site)
			h.has = site
			h.derived = site
			h.own = nil
		}
		if err != nil {
			t.Fatalf("step %d, %s: %v", step, did, err)
		}
		for id, h := range hosts {
			if want, got := h.has.host(id), o.has(id); !same(got, clone(want)) {
				t.Fatalf("step %d, %s: %s has %+v, want %+v", step, did, id, got, want)
			}
		}
		if random.IntN(3) == 0 { // as after the start of a process
			if err := o.Ensure(t.Context()); err != nil {
				t.Fatal(err)
			}
			for _, h := range hosts {
				h.derive(site)
			}
		}
	}
}
