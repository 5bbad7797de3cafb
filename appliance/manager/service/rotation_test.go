package service

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
	"roost/images"
)

// TestRotationOrder lets hosts fail, return and report in random order.
func TestRotationOrder(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := &facts{Facts: &site.Facts{Config: &spec.Config{}, Active: "a"}}
		for _, name := range []string{"a", "b", "c"} {
			f.Hosts = append(f.Hosts, &api.Host{ID: name, Name: name, Phase: api.InService, Personality: "controller"})
		}
		p := &api.Placement{}
		restarts := ""
		r := &p.Secrets.Rotation
		for r.Stage = api.SecretsDistributing; r.Active(); {
			switch h := f.Hosts[random.IntN(3)]; {
			case random.IntN(8) == 0:
				h.Availability = api.Offline
			case h.Restart != nil:
				h.Restart = nil
				h.BootID = "next"
				h.SecretsStep = ""
			default:
				h.Availability = api.Available
				h.SecretsStep = r.Step()
				h.Placement = p.Revision
			}
			stage := r.Stage
			behind := slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
				return !site.Online(h) || h.Restart != nil || h.SecretsStep != r.Step()
			})
			restart := ""
			if stepRotation(p, f) != "" {
				p.Revision++
			} else {
				restart = dueRestart(p, f)
				if restart != "" {
					f.Host(restart).Restart = &api.Restart{}
					restarts += restart
				}
			}
			if behind && (restart != "" || r.Stage != stage) {
				t.Fatalf("seed %d: %+v continues without a host", seed, r)
			}
			if r.Stage == api.SecretsReissuing && restarts != "bca" {
				t.Fatalf("seed %d: the restarts are %q", seed, restarts)
			}
		}
	}
}

func TestRotationWaitsForOutdatedHost(t *testing.T) {
	h := &api.Host{ID: "a", Name: "a", Phase: api.InService, Personality: "controller"}
	h.Availability = api.Available
	h.Software.Running = &api.Release{}
	p := &api.Placement{}
	f := &facts{Facts: &site.Facts{Config: &spec.Config{}, Hosts: []*api.Host{h}}}
	f.Config.Kubernetes = &spec.Kubernetes{}
	const want = "a runs a release before Roost 0.4"
	if got := fmt.Sprint(rotationBlockers(p, f)); !strings.Contains(got, want) {
		t.Errorf("the blockers are %s", got)
	}
	p.Secrets.Rotation.Stage = api.SecretsDistributing
	h.SecretsStep = p.Secrets.Rotation.Step()
	if got := rotationWait(p, f); !strings.Contains(got, want) {
		t.Errorf("the rotation waits for %q", got)
	}
	h.Software.Running.Declaration = images.Declare(nil)
	if got := rotationWait(p, f); got != "" {
		t.Errorf("after the update, the rotation waits for %q", got)
	}
}

func TestExposuresAfterRotation(t *testing.T) {
	p := &api.Placement{}
	f := &facts{Facts: &site.Facts{Config: &spec.Config{}}}
	f.Config.Ceph = &spec.Ceph{}
	f.Config.OpenStack = &spec.OpenStack{}
	expose(p, f, &api.Host{Name: "disks", Personality: "storage"})
	expose(p, f, &api.Host{Name: "vms", Personality: "worker"})
	p.Secrets.Rotation = api.SecretRotation{Components: []string{"ceph"}, Stage: api.SecretsRevoking}
	expose(p, f, &api.Host{Name: "late", Personality: "storage"})
	got := ""
	for _, e := range stillExposed(p.Secrets) {
		got += fmt.Sprint(e.Name, e.Components)
	}
	if want := "vms[openstack]late[ceph]"; got != want {
		t.Errorf("exposed are %s, want %s", got, want)
	}
}
