package command

import (
	"testing"

	"roost/appliance/api"
)

func TestOperationTitle(t *testing.T) {
	for want, op := range map[string]api.Operation{
		"verify site":                {Action: "verify site", Subject: "site"},
		"upgrade Ceph":               {Action: "upgrade Ceph", Subject: "component/ceph"},
		"install host worker-1":      {Action: "install host", Subject: "host/worker-1"},
		"resize VM web":              {Action: "resize VM", Subject: "vm/web"},
		"update site release/edge:2": {Action: "update site", Subject: "release/edge:2"},
	} {
		if got := operationTitle(op); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
