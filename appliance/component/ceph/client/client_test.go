package client

import (
	"context"
	"reflect"
	"strings"
	"testing"
)

// recorder keeps the last command line, and replies with a fixed text.
type recorder struct {
	line  string
	reply string
}

func (r *recorder) Run(_ context.Context, _ []byte, program string, args ...string) ([]byte, error) {
	r.line = program + " " + strings.Join(args, " ")
	return []byte(r.reply), nil
}

// TestCommandLines checks where the options of a user go, and which commands avoid the slow start of ceph.
func TestCommandLines(t *testing.T) {
	const program, script = "ceph --connect-timeout 15 ", "python3 -I - --connect-timeout 15 "
	machine := &recorder{reply: "{}"}
	c := &Client{Machine: machine, Bootstrap: Identity{User: "client.b", Keyring: "/b"}}
	want := func(line string, err error) {
		t.Helper()
		if err != nil || machine.line != line {
			t.Errorf("ran %q, want %q: %v", machine.line, line, err)
		}
	}
	ctx := t.Context()
	want(program+"--name client.b --keyring /b osd purge osd.3", c.Do(ctx, PurgeOSD(3).As(c.Bootstrap)))
	want(program+"--keyring /k auth import --in-file -", c.As(Identity{Keyring: "/k"}).ImportUsers(ctx, ""))
	want(script+"osd pool set a size 2", c.Do(ctx, SetPool("a", "size", "2")))
	want(program+"osd pool set a size 1 --yes-i-really-mean-it", c.Do(ctx, SetPool("a", "size", "1").Confirmed()))
	_, err := c.AsBootstrap().OSDMap(ctx)
	want(script+"--name client.b --keyring /b osd dump --format json", err)
	_, _, err = c.ReadKey(ctx, "roost/noout")
	want(script+"config-key dump roost/noout --format json", err)
}

func TestUsers(t *testing.T) {
	c := &Client{Machine: &recorder{reply: `{"auth_dump": [{"entity": "osd.0", "key": "AQ", "caps": {"mon": "r"}}]}`}}
	got, err := c.Users(t.Context())
	want := []User{{Name: "osd.0", Key: "AQ", Caps: map[string]string{"mon": "r"}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}
