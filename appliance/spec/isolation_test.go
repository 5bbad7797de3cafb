package spec

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// TestIsolationArguments checks that the arguments isolate exactly the CPUs that the platform leaves, and that the name
// of an add-on determines the platform's CPUs.
func TestIsolationArguments(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	platforms := map[string][]int{}
	for range 2000 {
		cpus := 2 + random.IntN(14)
		platform := []int{0}
		var others []int
		for n := 1; n < cpus; n++ {
			if random.IntN(3) == 0 {
				platform = append(platform, n)
			} else {
				others = append(others, n)
			}
		}
		if len(others) == 0 {
			continue
		}
		a := CPUAllocation{Platform: CPUList(platform), Isolate: true}
		list := strings.TrimPrefix(a.IsolationArguments(cpus)[0], "nohz_full=")
		got, err := CPUs(strings.ReplaceAll(list, "N", fmt.Sprint(cpus-1))).Numbers()
		if err != nil || !slices.Equal(got, others) {
			t.Fatalf("%s of %d CPUs: isolates %s: %v", a.Platform, cpus, list, err)
		}
		name := a.IsolationAddon()
		if earlier, seen := platforms[name]; seen && !slices.Equal(earlier, platform) {
			t.Fatalf("%s is the add-on of %v and of %v", name, earlier, platform)
		}
		platforms[name] = platform
	}
}

func TestIsolationAddon(t *testing.T) {
	for _, test := range []struct {
		cpus     CPUAllocation
		selected []string
		want     string
	}{
		{CPUAllocation{Platform: "0-1"}, []string{"nosmt"}, "[nosmt] <nil>"},
		{CPUAllocation{Platform: "1,0", Isolate: true}, []string{"nosmt"}, "[nosmt isolate-except-0-1] <nil>"},
		{CPUAllocation{Platform: "0", Isolate: true}, []string{"isolate-except-0"}, "[isolate-except-0] <nil>"},
		{CPUAllocation{Platform: "0-1,64-65,128-129,192-193", Isolate: true}, nil, "and192-193] <nil>"},
		{CPUAllocation{Platform: "0,2,4,6,8,10,12,14,16,18", Isolate: true}, nil, "use fewer ranges"},
		{CPUAllocation{Isolate: true}, nil, "reserve CPUs for the platform too"},
	} {
		s := Shared{KernelAddons: test.selected, Resources: Resources{CPU: test.cpus}}
		if got := fmt.Sprint(s.Addons(), s.Resources.Validate()); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s, want %s", test.cpus, got, test.want)
		}
	}
}
