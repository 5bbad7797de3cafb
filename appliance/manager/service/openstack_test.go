package service

import (
	"math/rand/v2"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service/site/sitetest"
	"roost/appliance/spec"
)

// cloudSite returns a site whose hosts can all run OpenStack. The host a has its control plane.
func cloudSite() (*api.Placement, *facts) {
	p, f := storageSite()
	f.Configs = map[string]*spec.Config{}
	f.Config.OpenStack = &spec.OpenStack{}
	p.OpenStack = api.Instances{{Host: "a", Name: "a", State: api.Joined}}
	for _, h := range f.Hosts {
		h.Personality = "all-in-one"
		h.OpenStack = &api.OpenStackStatus{Hypervisor: true, Ceph: true, Movable: true}
		f.Configs[h.ID] = &spec.Config{}
		h.Later = h.ID != "a"
		f.Votes = append(f.Votes, &api.Member{Host: h.ID, Peer: "https://" + h.Addresses[0], State: api.Voter})
	}
	f.Host("a").Components = []api.Component{{Name: "openstack-controller", State: api.Ready}}
	return p, f
}

func TestCloudSpreads(t *testing.T) {
	p, f := cloudSite()
	expect := func(want *api.Cloud, owner string) {
		t.Helper()
		converge(p, f, stepOpenStack, stepCloud)
		if sitetest.Encode(p.Cloud) != sitetest.Encode(want) ||
			!p.OpenStack.Has(owner) {
			t.Fatalf("%s on %v, want %s on %s", sitetest.Encode(p.Cloud), p.OpenStack, sitetest.Encode(want), owner)
		}
	}
	f.Host("b").Software.Rollback = "requested"
	expect(nil, "a")
	f.Host("b").Software.Rollback = ""
	f.cloudOwner = "b"
	expect(&api.Cloud{Ceph: true}, "a")
	f.Configs[f.Active].SiteAddresses = []string{"10.0.0.10/24"}
	expect(&api.Cloud{Ceph: true, Volume: api.Moving, Address: "10.0.0.10"}, "a")
	f.Host("a").OpenStack.Moved = true
	expect(&api.Cloud{Ceph: true, Volume: api.Moved, Address: "10.0.0.10"}, "b")
}

func TestNewSiteStartsWithMemoryOverhead(t *testing.T) {
	for _, isNew := range []bool{false, true} {
		p, f := cloudSite()
		p.Revision = 0
		if isNew {
			f.Host("a").Components = nil
		}
		step(p, f)
		if p.AutoMemoryOverhead != isNew {
			t.Errorf("a new site: %v, but the overhead is automatic: %v", isNew, p.AutoMemoryOverhead)
		}
	}
}

func TestKVM(t *testing.T) {
	p, f := cloudSite()
	p.Cloud = &api.Cloud{}
	for _, kvm := range []bool{true, false} {
		f.Host("b").OpenStack.KVM = kvm
		converge(p, f, stepKVM)
		if p.Cloud.KVM != kvm {
			t.Errorf("a host has KVM: %v, but the placement has %v", kvm, p.Cloud.KVM)
		}
	}
}

func TestControllersOfTheCloud(t *testing.T) {
	p, f := cloudSite()
	f.Hosts = f.Hosts[:3]
	p.Cloud = &api.Cloud{Volume: api.Moving, Address: "10.0.0.10"}
	expect := func(event string, want ...string) {
		t.Helper()
		converge(p, f, stepControllers)
		if !slices.Equal(p.Cloud.Controllers, want) {
			t.Errorf("%s: got %v, want %v", event, p.Cloud.Controllers, want)
		}
	}
	expect("the databases are local")
	p.Cloud.Volume = api.Moved
	f.Host("c").Personality = "worker"
	expect("they have moved", "a", "b")
	f.Host("b").OpenStack = nil
	f.Host("c").OpenStack = nil
	expect("hosts boot", "a", "b")
	f.Host("b").OpenStack = &api.OpenStackStatus{}
	expect("a release has no control plane", "a")
	p.Cloud.Address = ""
	expect("the site has no address")
}

func TestAbsentHypervisors(t *testing.T) {
	p, f := cloudSite()
	p.Cloud = &api.Cloud{}
	for _, h := range f.Hosts {
		h.OpenStack.Hypervisor = h.ID <= "c"
	}
	for _, c := range []struct {
		host string
		is   api.State
		want []string
	}{{"c", api.Offline, nil}, {"b", api.Offline, []string{"b", "c"}}, {"c", api.Starting, nil}} {
		f.Host(c.host).Availability = c.is
		converge(p, f, stepAbsent)
		if !slices.Equal(p.Cloud.Absent, c.want) {
			t.Errorf("%s is %s: got %v, want %v", c.host, c.is, p.Cloud.Absent, c.want)
		}
	}
}

// TestEvacuationOutlastsTheControlPlanesView fences a host repeatedly, while the control plane acts on placements that
// arrive late. The host must never be admitted while the control plane may still evacuate it.
func TestEvacuationOutlastsTheControlPlanesView(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		p, f := cloudSite()
		p.Cloud = &api.Cloud{Ceph: true}
		view := p.Clone()
		owner := f.Host("a").OpenStack
		for n := range 200 {
			switch random.IntN(8) {
			case 0:
				p.Isolations = []api.Isolation{{Fence: string(rune(n)), Host: "d", Name: "d", State: api.Evicting}}
			case 1:
				p.Isolations = nil
			case 2:
				view = p.Clone()
			case 3:
				owner.Finished = slices.Clone(view.Cloud.Evacuations)
			default:
				stepEvacuations(p, f, f.Host("a"))
			}
			if e := view.Cloud.Evacuation("d"); e != nil && e.State != api.Lifting && p.Cloud.Evacuation("d") == nil {
				t.Fatalf("seed %d: the host is admitted during %+v", seed, e)
			}
		}
		for p.Isolations = nil; len(p.Cloud.Evacuations) > 0; {
			owner.Finished = slices.Clone(p.Cloud.Evacuations)
			if stepEvacuations(p, f, f.Host("a")) == "" {
				t.Fatalf("seed %d: %+v remains", seed, p.Cloud.Evacuations)
			}
		}
	}
}
