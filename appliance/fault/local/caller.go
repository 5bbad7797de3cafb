package local

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

// caller is the program at the other end of a connection, as the kernel knows it.
type caller struct {
	name  string // of its set of alarms, unless it names another one
	user  string
	root  bool
	ended bool // before it was heard, so nobody knows its unit
}

// callerOf returns who writes, and an error if that one may not.
func callerOf(conn *net.UnixConn, root string) (*caller, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return &caller{}, err
	}
	var peer *unix.Ucred
	closed := raw.Control(func(fd uintptr) {
		peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err = errors.Join(closed, err); err != nil {
		return &caller{}, fmt.Errorf("cannot tell who writes: %w", err)
	}
	who, err := judge(peer.Uid, unitOf(root, int(peer.Pid)))
	_, gone := os.Stat(filepath.Join(root, "proc", strconv.Itoa(int(peer.Pid))))
	who.ended = gone != nil
	return who, err
}

// Accounts of services have ids below the first one of people, and those that systemd makes for a service alone a range
// of their own (systemd, "Users, Groups, UIDs and GIDs").
const (
	firstPerson  = 1000
	firstDynamic = 61184
	lastDynamic  = 65519
)

// judge says who may write, and under which name: a unit's, or a user's where there is none.
func judge(uid uint32, unit string) (*caller, error) {
	name := strconv.Itoa(int(uid))
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	if uid >= firstPerson && (uid < firstDynamic || uid > lastDynamic) {
		return &caller{name: name}, api.Denied.Errorf("cannot take this from user %s: only root and services may "+
			"write here; operators use roost alarm on their own computer", name)
	}
	c := &caller{name: name, user: name, root: uid == 0}
	if unit != "" {
		c.name = unit
	}
	return c, nil
}

// unitOf returns the name of the service that a process belongs to, without its ending; empty if it is of none, or has
// ended.
func unitOf(root string, pid int) string {
	text, err := os.ReadFile(filepath.Join(root, "proc", strconv.Itoa(pid), "cgroup"))
	if err != nil {
		return ""
	}
	_, group, _ := strings.Cut(string(text), "::") // 0::/system.slice/cron.service
	for part := range strings.SplitSeq(strings.TrimSpace(group), "/") {
		if name, isService := strings.CutSuffix(part, ".service"); isService { // what is below it, its users can name
			return strings.ReplaceAll(name, `\`, "_") // systemd escapes some signs with it
		}
	}
	return ""
}

// program returns whose alarms a notice is about.
func (c *caller) program(n *api.Notice) string {
	switch {
	case n.Program == "":
		return c.name
	case c.root:
		return n.Program
	}
	return fmt.Sprintf("%s:%s", c.name, strings.TrimPrefix(n.Program, c.name+":"))
}
