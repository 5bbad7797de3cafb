package client

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
)

// OSDMap returns the current OSD map.
func (c *Client) OSDMap(ctx context.Context) (m OSDMap, err error) {
	err = c.query(ctx, &m, "osd", "dump")
	return m, err
}

// MonitorNames returns the names in the monitor map, by rank.
func (c *Client) MonitorNames(ctx context.Context) ([]string, error) {
	var m MonitorMap
	err := c.query(ctx, &m, "mon", "dump")
	return m.Names(), err
}

// Sessions returns the sessions of a monitor.
func (c *Client) Sessions(ctx context.Context, monitor string) (list []Session, err error) {
	err = c.query(ctx, &list, "tell", "mon."+monitor, "sessions")
	return list, err
}

// IsStandbyManager reports whether the manager of a host is a standby. It is false if the query fails.
func (c *Client) IsStandbyManager(ctx context.Context, host string) bool {
	type daemon struct{ Name string }
	var dump struct{ Standbys []daemon }
	return c.query(ctx, &dump, "mgr", "dump") == nil && slices.Contains(dump.Standbys, daemon{host})
}

// Users returns all users with their keys.
func (c *Client) Users(ctx context.Context) ([]User, error) {
	var dump struct {
		Users []User `json:"auth_dump"`
	}
	err := c.query(ctx, &dump, "auth", "ls")
	return dump.Users, err
}

// ImportUsers creates or updates the users in the text of a keyring.
func (c *Client) ImportUsers(ctx context.Context, users string) error {
	_, err := c.run(ctx, []byte(users), "auth", "import", "--in-file", "-")
	return err
}

// Options returns the monitors' configuration database.
func (c *Client) Options(ctx context.Context) (list []Option, err error) {
	err = c.query(ctx, &list, "config", "dump")
	return list, err
}

// ReadKey returns the value of a key in the monitors' key-value store.
func (c *Client) ReadKey(ctx context.Context, key string) (value string, found bool, err error) {
	var dump map[string]string
	err = c.query(ctx, &dump, "config-key", "dump", key)
	value, found = dump[key]
	return value, found, err
}

// WriteKey is like [SetKey], for a value that does not suit an argument.
func (c *Client) WriteKey(ctx context.Context, key string, value []byte) error {
	_, err := c.run(ctx, value, "config-key", "set", key, "--in-file", "-")
	return err
}

// NewOSD registers an OSD with its key and device class, and returns what Ceph prints as its ID. It is idempotent.
func (c *Client) NewOSD(ctx context.Context, uuid, key, class string) ([]byte, error) {
	secret, err := json.Marshal(map[string]string{"cephx_secret": key, "crush_device_class": class})
	if err != nil {
		return nil, err
	}
	return c.run(ctx, secret, "osd", "new", uuid, "--in-file", "-")
}

// NewestEpoch asks an OSD for the epoch of its newest OSD map.
func (c *Client) NewestEpoch(ctx context.Context, id int) (int, error) {
	var reply struct {
		Epoch int `json:"newest_map"`
	}
	err := c.query(ctx, &reply, "tell", OSDName(id), "status") // frozen: Ceph's command
	return reply.Epoch, err
}

// HasMissingObjects asks an OSD whether it has yet to recover an object.
func (c *Client) HasMissingObjects(ctx context.Context, id int) (bool, error) {
	var groups [][]json.RawMessage
	err := c.query(ctx, &groups, "tell", OSDName(id), // frozen: Ceph's command
		"debug", "dump_missing", os.DevNull) // it requires a file name, and ignores it
	return slices.ContainsFunc(groups, func(missing []json.RawMessage) bool { return len(missing) > 0 }), err
}

// Groups returns the placement groups with their OSDs.
func (c *Client) Groups(ctx context.Context) ([]Group, error) {
	var dump struct {
		Groups []Group `json:"pg_stats"`
	}
	err := c.query(ctx, &dump, "pg", "dump", "pgs_brief")
	return dump.Groups, err
}

// GroupLog returns the log of the placement group with a number in a pool.
func (c *Client) GroupLog(ctx context.Context, poolID, number int) ([]byte, error) {
	return c.run(ctx, nil, "tell", fmt.Sprintf("%d.%x", poolID, number), "log") // frozen: Ceph's command
}

// RaiseFileSystemEpoch closes a file system to metadata servers n times, each of which takes one epoch.
func (c *Client) RaiseFileSystemEpoch(ctx context.Context, name string, n int) error {
	_, err := c.run(ctx, []byte(strings.Repeat("fs set "+name+" joinable false\n", n)))
	return err
}

// User is a user in the output of ceph auth ls.
type User struct {
	Name string            `json:"entity"`
	Key  string            `json:"key"`
	Caps map[string]string `json:"caps"`
}

// Option is an entry in the output of ceph config dump.
type Option struct{ Section, Mask, Name, Value string }

// IsGlobal reports whether the value applies to all daemons and clients.
func (o Option) IsGlobal() bool { return o.Section == "global" && o.Mask == "" }

// Session is an entry in the output of a monitor's command sessions (MonSession in src/mon/Session.h).
type Session struct {
	User   string       `json:"entity_name"`
	Socket TypedAddress `json:"socket_addr"`
}

// Group is a placement group in the output of ceph pg dump pgs_brief.
type Group struct {
	ID string `json:"pgid"` // POOL.NUMBER
	Up []int  `json:"up"`   // the OSDs that CRUSH selects, without those that are down

	State  string `json:"state"`
	Acting []int  `json:"acting"` // the OSDs that serve it
}

// MonitorMap is the output of ceph mon dump. The monitors are sorted by rank.
type MonitorMap struct {
	Epoch    int `json:"epoch"`
	Monitors []struct {
		Name    string `json:"name"`
		Address string `json:"public_addr"`
	} `json:"mons"`
}

// Names returns the names of the monitors, by rank.
func (m MonitorMap) Names() (list []string) {
	for _, mon := range m.Monitors {
		list = append(list, mon.Name)
	}
	return list
}
