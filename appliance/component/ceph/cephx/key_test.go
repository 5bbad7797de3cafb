package cephx

import (
	"encoding/base64"
	"strings"
	"testing"

	"roost/appliance/component/ceph/pool"
)

// TestKey is of the form that Ceph reads.
func TestKey(t *testing.T) {
	a := KeyOf([]byte("seed"), "client.a")
	b := KeyOf([]byte("seed"), "client.b")
	raw, err := base64.StdEncoding.DecodeString(a)
	if err != nil || len(raw) != 28 || raw[0] != 1 || raw[10] != 16 || a == b ||
		a != KeyOf([]byte("seed"), "client.a") {
		t.Errorf("got %x and %s, %v", raw, b, err)
	}
}

// TestRights lets each user of pools into its own alone, and cinder also into that of images.
func TestRights(t *testing.T) {
	pools := []string{pool.Kubernetes, pool.Cinder, pool.Glance, "volumes"}
	for user, want := range map[string]string{
		UserKubernetes: "profile rbd pool=kubernetes, allow rw pool=cephfs.data namespace=fsvolumens_*",
		UserGlance:     "profile rbd pool=glance",
		UserCinder:     "profile rbd pool=cinder, profile rbd pool=glance",
	} {
		if got := CapsOf(user, pools); !strings.HasPrefix(got[1][1], "profile rbd") ||
			got[2] != [2]string{"osd", want} {
			t.Errorf("%s may %q, want %s", user, got, want)
		}
	}
}
