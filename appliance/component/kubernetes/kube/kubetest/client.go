package kubetest

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"roost/appliance/component/kubernetes/kube"
)

// RespondWith returns a client whose server responds to every request with a status and a message.
func RespondWith(t *testing.T, status int, message string) *kube.Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, message, status)
	}))
	t.Cleanup(server.Close)
	return kube.NewClient(server.URL, server.Client().Transport)
}
