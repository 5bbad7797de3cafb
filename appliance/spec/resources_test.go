package spec

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestCPUs(t *testing.T) {
	for text, want := range map[CPUs][]int{
		"0": {0}, "0-3": {0, 1, 2, 3}, "8,0-1": {0, 1, 8}, "3-3": {3}, "8191": {8191},
	} {
		if got, err := text.Numbers(); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for text, want := range map[CPUs]string{
		"": "not a CPU", "a": "not a CPU", "0-": "not a CPU", "-1": "not a CPU", "0,,1": "not a CPU",
		"0 1": "not a CPU", "+1": "not a CPU", "0x1": "not a CPU",
		"0-3:1/2": "not a CPU", "0-1\n": "not a CPU", "8192": "no machine", "0-99999999999": "not a CPU",
		"3-1": "ends before", "0-3,2": "2 is listed twice",
	} {
		if got, err := text.Numbers(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

// FuzzCPUs holds that a set that is read means the same when it is written number by number.
func FuzzCPUs(f *testing.F) {
	for _, seed := range []string{"", "0", "0-3,8", "3-1", "0-8191", "1,1", "0-1\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		list, err := CPUs(text).Numbers()
		if err != nil {
			return
		}
		if strings.Trim(text, "0123456789-,") != "" || !slices.IsSorted(list) || len(list) == 0 ||
			len(list) > maxCPU+1 {
			t.Fatalf("%q is %v", text, list)
		}
		plain, err := json.Marshal(list)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := CPUs(strings.Trim(string(plain), "[]")).Numbers(); err != nil || !slices.Equal(again, list) {
			t.Fatalf("%q is %v, and then %v, %v", text, list, again, err)
		}
	})
}

func TestParseHugePages(t *testing.T) {
	one := 1
	for text, want := range map[string]*HugePages{
		"2Mi=512": {Size: "2Mi", Count: 512}, "1Gi=2@1": {Size: "1Gi", Count: 2, Node: &one},
		"": nil, "2Mi": nil, "2Mi=": nil, "2Mi=a": nil, "2Mi=1@": nil, "2Mi=1@x": nil,
	} {
		got, err := ParseHugePages(text)
		if want == nil && err == nil || want != nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestCPUsJSON(t *testing.T) {
	for text, want := range map[string]CPUs{`0`: "0", `"0-1,4"`: "0-1,4", `"0"`: "0"} {
		var got CPUs
		if err := json.Unmarshal([]byte(text), &got); err != nil || got != want {
			t.Errorf("%s: %q, %v", text, got, err)
		}
	}
	for _, text := range []string{`-1`, `1.5`, `[0]`, `true`} {
		if err := json.Unmarshal([]byte(text), new(CPUs)); err == nil {
			t.Errorf("took %s", text)
		}
	}
}
