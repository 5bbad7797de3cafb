package kubernetes

import (
	"bytes"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
)

// TestRotationOverlaps checks that hosts in consecutive stages accept each other, and the last refuses the first.
func TestRotationOverlaps(t *testing.T) {
	all := []component.Secrets{{}, {}}
	now := time.Now()
	for _, have := range all {
		if _, err := (Authority{}).EnsureSecrets(have, &api.Site{}, now); err != nil {
			t.Fatal(err)
		}
	}
	accepted := func(from, by component.Secrets) (n int) {
		for _, ca := range []string{clusterCA, proxyCA, nodeCA, storeCA} {
			pair, err := issueToSelf(from, ca, subject{name: "client"}, now)
			roots, failed := certificate.ParseChain(by[ca+".crt"])
			if err != nil || failed != nil {
				t.Fatal(err, failed)
			}
			for _, root := range roots {
				if pair.Leaf.CheckSignatureFrom(root) == nil {
					n++
				}
			}
		}
		signer, _, _ := bytes.Cut(from[accountKey], []byte("-----END"))
		return n + bytes.Count(by[accountKey], signer)
	}
	last := all[0]
	for _, stage := range api.SecretStages() {
		next, err := Authority{}.Combine(all, api.Secrets{Generations: map[string]int{name: 1},
			Rotation: api.SecretRotation{Components: []string{name}, Stage: stage}})
		if err != nil || accepted(last, next) != 5 || accepted(next, last) != 5 {
			t.Fatalf("stage %s does not work with the previous one: %v", stage, err)
		}
		last = next
	}
	if n := accepted(all[0], last); n > 0 {
		t.Errorf("%d former credentials remain valid", n)
	}
}
