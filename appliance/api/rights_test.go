package api

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
)

func grantedVM(n int) GrantedVM {
	return GrantedVM{ID: fmt.Sprintf("%08d-0000-0000-0000-000000000000", n), Name: fmt.Sprint("till ", n, "&vm=?:ä")}
}

func randomRights(random *rand.Rand) Rights {
	r := Rights{Role: []string{"reader", "operator", "admin", RoleVMOperator}[random.IntN(4)]}
	if days := random.IntN(3); days > 0 && r.Role != "admin" {
		r.Until = time.Date(2027, 2, days, 0, 0, 0, 0, time.UTC)
	}
	if r.Role == RoleVMOperator {
		for _, n := range random.Perm(3)[:1+random.IntN(3)] {
			r.VMs = append(r.VMs, grantedVM(n))
		}
	}
	return r
}

// TestEncodedRights: an entry returns the same rights, and one with limits has no role that release 0.4 admits.
func TestEncodedRights(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		want := randomRights(random)
		for _, name := range []string{"Ann Smith", FleetOperatorPrefix + "ann"} {
			parsed, role, _ := ParseOperatorEntry(OperatorEntry(name, want.Encode()))
			if got := DecodeRights(role); parsed != name || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s with %+v becomes %s with %+v", name, want, parsed, got)
			}
			if hasRank := RoleRank(role) > 0; hasRank == want.IsLimited() {
				t.Fatalf("%+v is stored as the role %q", want, role)
			}
		}
	}
}

// TestIncludes compares the result with everything that both rights permit on each day.
func TestIncludes(t *testing.T) {
	permitted := func(r Rights) map[string]bool {
		out := map[string]bool{}
		for day := range 4 {
			if r.EndedAt(time.Date(2027, 2, day, 12, 0, 0, 0, time.UTC)) {
				break
			}
			for rank := range RoleRank(r.Role) {
				out[fmt.Sprint(day, " rank ", rank)] = true
			}
			for n := range 3 {
				if RoleRank(r.Role) >= RoleRank("operator") || r.HasVM(grantedVM(n).ID) {
					out[fmt.Sprint(day, " VM ", n)] = true
				}
			}
		}
		return out
	}
	random := rand.New(rand.NewPCG(3, 4))
	for range 2000 {
		a := randomRights(random)
		b := randomRights(random)
		has := permitted(a)
		want := true
		for action := range permitted(b) {
			want = want && has[action]
		}
		if a.Includes(b) != want {
			t.Fatalf("%s includes %s: got %t", a, b, !want)
		}
	}
}

func TestUnknownLimitsPermitNothing(t *testing.T) {
	for _, text := range []string{
		"operator?", "operator?until=soon", "operator?from=2027-02-01T00:00:00Z", "admin?until=2027-02-01T00:00:00Z",
		"operator?until=2027-02-01T00:00:00Z&source=10.0.0.1", "operator?vm=" + grantedVM(1).ID + ":till",
		"vm-operator?vm=till", "vm-operator?vm=" + grantedVM(1).ID + ":till&ports=22",
	} {
		if got := DecodeRights(text); got.Role != text || len(got.VMs) > 0 {
			t.Errorf("%s becomes %+v", text, got)
		}
	}
}

func FuzzDecodeRights(f *testing.F) {
	f.Add("reader?until=2027-02-01T00:00:00Z")
	f.Add(Rights{Role: RoleVMOperator, VMs: []GrantedVM{grantedVM(1), grantedVM(2)}}.Encode())
	f.Fuzz(func(t *testing.T, text string) {
		got := DecodeRights(text)
		if got.Encode() != text || got.Role != text && (got.Validate() != nil || !got.IsLimited()) {
			t.Errorf("%q becomes %+v", text, got)
		}
	})
}

func TestParseUntil(t *testing.T) {
	now := time.Date(2027, 1, 9, 12, 0, 0, 0, time.FixedZone("CET", 3600))
	for text, want := range map[string]string{
		"2027-01-31": "2027-01-31 23:00 UTC", "2027-01-09": "2027-01-09 23:00 UTC",
		"2027-01-31T17:00": "2027-01-31 16:00 UTC", "2027-01-31 17:00": "2027-01-31 16:00 UTC",
		"2027-01-31T17:00:00-05:00": "2027-01-31 22:00 UTC",

		"2027-01-08": "has passed", "2027-01-09T12:00": "has passed",
		"2027-02-30": "want a date", "31.01.2027": "want a date", "": "want a date",
	} {
		until, err := ParseUntil(text, now)
		got := FormatUntil(until)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func FuzzParseUntil(f *testing.F) {
	f.Add("2027-01-31")
	f.Add("2027-01-31T17:00:00.5+01:00")
	now := time.Date(2027, 1, 9, 12, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		until, err := ParseUntil(text, now)
		rights := Rights{Role: "reader", Until: until}
		if err == nil && rights.Validate() == nil && !DecodeRights(rights.Encode()).Until.Equal(until) {
			t.Errorf("%q is stored as %s", text, rights.Encode())
		}
		if err == nil && rights.EndedAt(now) {
			t.Errorf("%q has passed", text)
		}
	})
}
