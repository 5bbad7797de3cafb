package controlplane

import (
	"regexp"
	"slices"
	"testing"
)

// TestStopIsBounded: the APIs are down until the slowest service has stopped.
func TestStopIsBounded(t *testing.T) {
	for _, u := range fullLayout().Units() {
		text := u.Unit().File().Text
		bounded := regexp.MustCompile(`KillSignal=SIGKILL|TimeoutStopSec=1?[0-9]s`).MatchString(text)
		if mayWait := u.Oneshot || len(u.Writes) > 0 && slices.Contains(Databases(), u.Writes[0]); bounded == mayWait {
			t.Errorf("%s may wait: %v\n%s", u.Name, mayWait, text)
		}
	}
}
