package kubernetes

import (
	"context"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/images"
)

// TestSnapshots runs the snapshot controller only with Roost's CRDs, and never changes those of a user.
func TestSnapshots(t *testing.T) {
	h, m, c := newHostOf(t)
	follow(t, h)
	h.Image = append(h.Image, images.Component{Name: volumesPart}, images.Component{Name: snapshotsPart})
	h.Ceph = func(context.Context, api.CredentialRequest) (*api.Credentials, error) {
		return &api.Credentials{Address: "[v2:10.77.0.2:3300/0]",
			Secrets: map[string][]byte{"fsid": []byte("an-id"), "client.kubernetes": []byte("k")}}, nil
	}
	const earlier = `"annotations":{"roost/applied":"earlier"`
	for _, test := range []struct {
		name, metadata string
		users          bool
	}{
		{"new cluster", "", false},
		{"created by a user", `"annotations":{}`, true},
		{"of an earlier release", earlier + `},"managedFields":[{"manager":"roost","fieldsV1":{"f:spec":{}}},
			{"manager":"kube-apiserver","subresource":"status","fieldsV1":{"f:spec":{}}},
			{"manager":"kubectl-label","fieldsV1":{"f:metadata":{}}}]`, false},
		{"applied by kubectl", earlier + `,"kubectl.kubernetes.io/last-applied-configuration":"{}"}`, true},
		{"applied on the server", earlier + `},"managedFields":[{"manager":"flux","fieldsV1":{"f:spec":{}}}]`, true},
	} {
		if test.metadata != "" {
			c.put(snapshotCRD, `{"metadata":{`+test.metadata+`}}`)
		}
		if err := ensure(t, h, stored()); err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}
		applied := strings.Contains(c.get(snapshotCRD), "openAPIV3Schema")
		runs := !m.started[snapshotController].IsZero()
		if applied == test.users || runs == test.users || m.started["csi-snapshotter.service"].IsZero() {
			t.Errorf("%s: the CRD was applied: %v; units: %v", test.name, applied, m.started)
		}
	}
	if c.get("/apis/snapshot.storage.k8s.io/v1/volumesnapshotclasses/ceph") == "" {
		t.Error("there is no snapshot class")
	}
}
