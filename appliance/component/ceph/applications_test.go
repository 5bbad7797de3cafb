package ceph

import (
	"strings"
	"testing"
)

func TestOnlyUsersOfApplicationsAreRestored(t *testing.T) {
	const random = "AQBlZ3tnAAAAABAAq0GVx5iDLqCcX1BdWmD0bw=="
	derived := keyOf([]byte("seed"), "user")
	for _, c := range []struct {
		user User
		want bool
	}{
		{User{Name: "client.till", Key: random, Caps: map[string]string{"mon": "allow r"}}, true},
		{User{Name: "client.operator.till", Key: random}, true},
		{User{Name: "client.bootstrap-till", Key: random}, true},
		{User{Name: "client.operator.ann-0123abcd", Key: derived}, false},
		{User{Name: "client.kubernetes-2", Key: derived}, false},
		{User{Name: "client.bootstrap-rbd-mirror", Key: random}, false},
		{User{Name: "osd.0", Key: random}, false},
		{User{Name: "client.a]\n[client.admin", Key: random}, false},
		{User{Name: "client.till", Key: random + "\n"}, false},
		{User{Name: "client.till", Key: random, Caps: map[string]string{"--out-file": "x"}}, false},
	} {
		_, args, err := c.user.addition()
		if (err == nil) != c.want || strings.Contains(strings.Join(args, " "), c.user.Key) {
			t.Errorf("%+v: %q, %v", c.user, args, err)
		}
	}
}
