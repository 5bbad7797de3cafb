package kube_test

import (
	"errors"
	"net/http"
	"testing"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/kube/kubetest"
)

func TestErrorsHaveStatus(t *testing.T) {
	for _, test := range []struct {
		status                int
		text                  string
		notFound, unavailable bool
	}{
		{http.StatusNotFound, "cannot find /a in Kubernetes: not found", true, false},
		{http.StatusConflict, "cannot GET /a in Kubernetes: 409 no", false, false},
		{http.StatusTooManyRequests, "cannot GET /a in Kubernetes: 429 no", false, true},
		{http.StatusBadGateway, "cannot GET /a in Kubernetes: 502 no", false, true},
	} {
		err := kubetest.RespondWith(t, test.status, "no").Get(t.Context(), "/a", nil)
		if !kube.HasStatus(err, test.status) || err.Error() != test.text ||
			errors.Is(err, kube.ErrNotFound) != test.notFound ||
			kube.IsUnavailable(err) != test.unavailable {
			t.Errorf("status %d: got %#v, %v", test.status, err, err)
		}
	}
}
