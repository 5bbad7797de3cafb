package kubernetes

import (
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/component/kubernetes/kube"
)

// Helm refuses to upgrade a release with a claim that has lost its annotations.
func TestNewClaimKeepsMetadataOfUsers(t *testing.T) {
	c, err := ParseClaim([]byte(`{
		"persistentVolume": {"metadata": {"labels": {"tier": "gold"}, "annotations": {"example.com/cost": "7",
			"pv.kubernetes.io/bound-by-controller": "yes"}}, "spec": {"csi": {"driver": "` + driverName + `"}}},
		"persistentVolumeClaim": {"metadata": {"annotations": {"meta.helm.sh/release-name": "shop",
			"pv.kubernetes.io/bind-completed": "yes", "volume.kubernetes.io/selected-node": "lost"}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	volume, claim := c.newObjects()
	text, _ := json.Marshal([]kube.Object{volume, claim})
	for part, want := range map[string]bool{
		`"tier":"gold"`: true, `"example.com/cost":"7"`: true, `"meta.helm.sh/release-name":"shop"`: true,
		"provisioned-by": true, "bound-by-controller": false, "bind-completed": false, "selected-node": false,
	} {
		if strings.Contains(string(text), part) != want {
			t.Errorf("whether it has %s should be %t: %s", part, want, text)
		}
	}
}
