package kubernetes

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"roost/appliance/component/kubernetes/kube"
)

func TestPodImages(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := `{"metadata": {"continue": "2"}, "items": [{"metadata": {"name": "a"},
			"spec": {"containers": [{"image": "web:1"}], "initContainers": [{"image": "init:1"}]},
			"status": {"containerStatuses": [{"imageID": "web@sha256:11"}]}}]}`
		if r.URL.Query().Get("continue") == "2" {
			page = `{"items": [{"metadata": {"name": "b"}, "spec": {"containers": [{"image": "web:1"}],
				"volumes": [{"emptyDir": {}}, {"image": {"reference": "model:1"}}]}}]}`
		}
		io.WriteString(w, page)
	}))
	defer server.Close()
	got, err := podImages(t.Context(), (kube.NewClient(server.URL, server.Client().Transport)))
	if want := []string{"init:1", "model:1", "web:1", "web@sha256:11"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
