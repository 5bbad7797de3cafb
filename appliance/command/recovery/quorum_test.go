package recovery

import (
	"strings"
	"testing"
)

func TestAfterRecovery(t *testing.T) {
	got := afterRecovery("controller-0", " --site shop")
	for _, want := range []string{"Power on", "only those that are lost for good", "forget HOST --site shop\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
	got = afterRecovery("controller-0", " --site hub:shop/controller-0")
	if !strings.HasSuffix(got, "forget HOST --site hub:shop\n") {
		t.Errorf("through the hub: %q", got)
	}
}
