package host

import (
	"testing"
	"time"

	"roost/appliance/api"
)

func TestRestartRequestedInTheFuture(t *testing.T) {
	now := time.Now()
	if may, why := mayRestart(api.RestartImpact{Wait: []string{"a job"}}, now.AddDate(10, 0, 0), now); !may {
		t.Errorf("after the clock was corrected by ten years: %s", why)
	}
}
