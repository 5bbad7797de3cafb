package localvolume

import (
	"net/http"
	"testing"

	"roost/appliance/component/kubernetes/kube/kubetest"
)

// TestWriteIgnoresOnlyConflicts includes a webhook whose refusal quotes a conflict.
func TestWriteIgnoresOnlyConflicts(t *testing.T) {
	write := apiWrite{method: http.MethodDelete, path: volumesPath + "/a"}
	for status, ignored := range map[int]bool{
		http.StatusConflict: true, http.StatusNotFound: true, http.StatusForbidden: false,
	} {
		err := write.send(t.Context(), kubetest.RespondWith(t, status, "cannot PUT /b in Kubernetes: 409 conflict"))
		if (err == nil) != ignored {
			t.Errorf("status %d: got %v", status, err)
		}
	}
}
