package ceph

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
	"roost/images/durable"
)

// interruptedUser is a gateway's user whose last write has ended before its keys were indexed.
type interruptedUser struct {
	units.Machine
	keys  []objectKey
	index []string
}

func (u *interruptedUser) Run(_ context.Context, input []byte, program string, _ ...string) ([]byte, error) {
	if program == "rados" {
		return []byte(strings.Join(u.index, "\n")), nil
	}
	if input == nil {
		return json.Marshal(map[string]any{"data": map[string]any{"keys": u.keys}})
	}
	var put struct{ Data struct{ Keys []objectKey } }
	err := json.Unmarshal(input, &put)
	for _, k := range put.Data.Keys {
		if !slices.Contains(u.keys, k) {
			u.index = append(u.index, k.Access)
		}
	}
	u.keys = put.Data.Keys
	return nil, err
}

func TestInterruptedGatewayKeys(t *testing.T) {
	want := []objectKey{{gatewayUser, "FOREIGN", "a"}, {gatewayUser, "SHARED", "b"}}
	user := &interruptedUser{keys: want, index: []string{"FOREIGN"}}
	dir, err := durable.Open(t.TempDir(), 0o600)
	if err == nil {
		err = dir.Write(keystore.KeysFile,
			fmt.Appendf(nil, `{%q: "SHARED", %q: "b"}`, cephx.SecretAccess, cephx.SecretSecret))
	}
	if err != nil {
		t.Fatal(err)
	}
	p := plan.Plan{Placement: &api.Placement{}}
	b := &gatewayDaemon{Plan: p, Machine: user, issued: &keystore.Keys{Plan: p, Files: dir}}
	err = b.syncGatewayKeys(t.Context())
	if err != nil || !slices.Equal(user.keys, want) || !slices.Equal(user.index, []string{"FOREIGN", "SHARED"}) {
		t.Errorf("the user has %v, and the index %v: %v", user.keys, user.index, err)
	}
}
