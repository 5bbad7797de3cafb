package lab

import (
	"strings"
	"testing"
)

func TestShortages(t *testing.T) {
	for _, test := range []struct {
		containers, instances int
		free, total           uint64
		want                  string
	}{
		{3, 128, 10, 100, ""},
		{3, 0, 0, 0, ""}, // nothing is known
		{4, 128, 50, 100, "max_user_instances=160"},
		{3, 1024, 9, 100, "has 9 % free"},
	} {
		got := strings.Join(shortages(test.containers, test.instances, test.free, test.total), "\n")
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
