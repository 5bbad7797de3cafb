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

// caller is the peer of a connection, identified by its socket credentials.
type caller struct {
	name   string // default name of its set of alarms
	user   string
	root   bool
	exited bool // the process exited before it was identified, so its unit is unknown
}

// callerOf identifies the peer of a connection. It returns an error if the peer is not authorized.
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
		return &caller{}, fmt.Errorf("cannot identify the caller: %w", err)
	}
	peerCaller, err := authorize(peer.Uid, unitOf(root, int(peer.Pid)))
	_, gone := os.Stat(filepath.Join(root, "proc", strconv.Itoa(int(peer.Pid))))
	peerCaller.exited = gone != nil
	return peerCaller, err
}

// System accounts have UIDs below firstRegularUID, and systemd's dynamic users have a range of their own (systemd,
// "Users, Groups, UIDs and GIDs").
const (
	firstRegularUID = 1000
	firstDynamicUID = 61184
	lastDynamicUID  = 65519
)

// authorize checks that a user may send notices, and names the caller after its unit or, without one, its user.
func authorize(uid uint32, unit string) (*caller, error) {
	name := strconv.Itoa(int(uid))
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	if uid >= firstRegularUID && (uid < firstDynamicUID || uid > lastDynamicUID) {
		return &caller{name: name}, api.Denied.Errorf("cannot accept a notice from user %s: only root and services "+
			"may use this socket; operators run roost alarm on their own computer", name)
	}
	c := &caller{name: name, user: name, root: uid == 0}
	if unit != "" {
		c.name = unit
	}
	return c, nil
}

// unitOf returns the service of a process without the .service suffix, or "" if it has none or has exited.
func unitOf(root string, pid int) string {
	text, err := os.ReadFile(filepath.Join(root, "proc", strconv.Itoa(pid), "cgroup"))
	if err != nil {
		return ""
	}
	_, group, _ := strings.Cut(string(text), "::") // 0::/system.slice/cron.service
	for part := range strings.SplitSeq(strings.TrimSpace(group), "/") {
		// the service controls the names below this
		if name, isService := strings.CutSuffix(part, ".service"); isService {
			return strings.ReplaceAll(name, `\`, "_") // systemd's escape character
		}
	}
	return ""
}

// program returns the name of the set of alarms that a notice refers to.
func (c *caller) program(n *api.Notice) string {
	switch {
	case n.Program == "":
		return c.name
	case c.root:
		return n.Program
	}
	return fmt.Sprintf("%s:%s", c.name, strings.TrimPrefix(n.Program, c.name+":"))
}
