package admin

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"roost/appliance/component/ceph/cephx"
)

// User is a user that an admin has created for an application, as ceph auth ls prints it. frozen: backups contain it
type User struct {
	Name string            `json:"entity"`
	Key  string            `json:"key"`
	Caps map[string]string `json:"caps"` // capabilities, by the type of daemon
}

// isApplication reports whether neither Roost nor the monitors have created the user. Both create theirs again, and a
// restore must not return one that Roost has revoked.
func (u User) isApplication() bool {
	byMonitors := []string{"mds", "mgr", "osd", "rbd", "rbd-mirror", "rgw"}
	kind, isBootstrap := strings.CutPrefix(u.Name, "client.bootstrap-")
	ofMonitors := isBootstrap && slices.Contains(byMonitors, kind)
	return strings.HasPrefix(u.Name, "client.") && !cephx.IsDerived(u.Key) && !ofMonitors
}

// Users returns the users of applications.
func (a Access) Users(ctx context.Context) ([]User, error) {
	out, err := a.run(ctx, "", "auth", "ls", "--format=json")
	if err != nil {
		return nil, fmt.Errorf("cannot list the users of Ceph: %w", err)
	}
	var all struct {
		Users []User `json:"auth_dump"`
	}
	if json.Unmarshal(out, &all) != nil || len(all.Users) == 0 { // the cause could quote a key
		return nil, errors.New("cannot list the users of Ceph: ceph auth ls has printed no list")
	}
	return slices.DeleteFunc(all.Users, func(u User) bool { return !u.isApplication() }), nil
}

// AddUser creates the user of an application. The monitors refuse if it exists with another key.
func (a Access) AddUser(ctx context.Context, u User) error {
	entry, args, err := u.addition()
	if err == nil {
		_, err = a.run(ctx, entry, args...)
	}
	if err != nil {
		return fmt.Errorf("cannot create the Ceph user %.80q: %w", u.Name, err)
	}
	return nil
}

// addition returns the input and the arguments of the command that creates the user. The capabilities are arguments,
// because ceph auth import refuses a user without any, and a keyring cannot hold every one.
func (u User) addition() (entry string, args []string, err error) {
	_, err = base64.StdEncoding.DecodeString(u.Key)
	if err != nil || u.Key == "" || !u.isApplication() || strings.ContainsFunc(u.Name+u.Key, unicode.IsControl) {
		return "", nil, errors.New("it is not the user of an application, or has no valid key")
	}
	args = []string{"auth", "add", "--in-file=-", u.Name}
	for _, daemon := range slices.Sorted(maps.Keys(u.Caps)) {
		if strings.HasPrefix(daemon, "-") || strings.HasPrefix(u.Caps[daemon], "-") {
			return "", nil, errors.New("it has an invalid capability")
		}
		args = append(args, daemon, u.Caps[daemon])
	}
	section := strings.NewReplacer(`\`, `\\`, "]", `\]`, "#", `\#`, ";", `\;`).Replace(u.Name)
	return cephx.Keyring(section, u.Key, nil), args, nil
}
