package rotation

import (
	"testing"

	"roost/appliance/api"
	"roost/images"
	"roost/images/keys"
)

// TestCheck starts from a host that has completed a rotation, and changes one fact.
func TestCheck(t *testing.T) {
	type ids = []images.Digest
	named := func(age string) map[string][]byte {
		return map[string][]byte{keys.Release: []byte(age), keys.DB: []byte(age), keys.Policy: []byte(age)}
	}
	p := Plan{keys.Rotation{Old: named("old"), New: named("new")}, "kek"}
	from, to, _ := p.Replaces(keys.DB)
	release := func() *api.Release {
		return &api.Release{Signers: &api.ReleaseSigners{Release: to, SecureBoot: to, Policy: to, Trusts: ids{to}}}
	}
	for name, c := range map[string]struct {
		change func(*api.Software)
		want   [3]Remedy // by phase
	}{
		"complete":       {func(*api.Software) {}, [3]Remedy{}},
		"no Secure Boot": {func(s *api.Software) { s.Keys = &api.HostKeys{Release: ids{to}} }, [3]Remedy{}},
		"on trial":       {func(s *api.Software) { s.Trial = true }, [3]Remedy{Wait, Wait, Wait}},
		"no report":      {func(s *api.Software) { s.Running = nil }, [3]Remedy{Wait, Wait, Wait}},
		"was off":        {func(s *api.Software) { s.Keys.Release = ids{from} }, [3]Remedy{Update, Trust, Trust}},
		"old db":         {func(s *api.Software) { s.Keys.DB = nil }, [3]Remedy{Update, Update, Update}},
		"foreign KEK": {func(s *api.Software) {
			s.Keys.DBX = nil
			s.Keys.KEK = nil
		}, [3]Remedy{"", "", Enroll}},
		"old policy":   {func(s *api.Software) { s.Running.Signers.Policy = from }, [3]Remedy{"", Update, Update}},
		"old loader":   {func(s *api.Software) { s.Keys.Loaders = ids{from, to} }, [3]Remedy{"", Wait, Wait}},
		"old rescue":   {func(s *api.Software) { s.Keys.Rescue = ids{from} }, [3]Remedy{"", Wait, Wait}},
		"old fallback": {func(s *api.Software) { s.Fallback.Signers.SecureBoot = from }, [3]Remedy{"", "", Update}},
		"old image":    {func(s *api.Software) { s.Running.Signers.Trusts = ids{from} }, [3]Remedy{"", "", Update}},
		"not revoked":  {func(s *api.Software) { s.Keys.DBX = nil }, [3]Remedy{"", "", Update}},
		"shim": {
			func(s *api.Software) {
				s.Keys.MOK = s.Keys.DB
				s.Keys.KEK = nil
				s.Keys.DB = nil
				s.Keys.DBX = nil
			},
			[3]Remedy{"", "", Shim},
		},
	} {
		h := &api.Host{Software: api.Software{Running: release(), Fallback: release(), Keys: &api.HostKeys{
			Release: ids{to}, Enforced: true, KEK: ids{"kek"}, DB: ids{from, to}, DBX: ids{from}, Loaders: ids{to},
		}}}
		c.change(&h.Software)
		for i, phase := range []keys.Phase{keys.Introduce, keys.Switch, keys.Retire} {
			p.Phase = phase
			if p.Check(h).Remedy != c.want[i] {
				t.Errorf("%s, %s: got %+v, want %q", name, phase, p.Check(h), c.want[i])
			}
		}
	}
}
