package volumetest

import (
	"encoding/json"
	"os"
	"strconv"
	"syscall"
)

// Lock is the lock that a client on another host has on an image.
type Lock struct {
	ID       string // "auto COOKIE" for the exclusive lock
	Client   int
	Watching bool // Ceph is in contact with the client
}

func (l Lock) locker() string { return "client." + strconv.Itoa(l.Client) }

// SetLock gives the lock of an image to another host.
func SetLock(image string, l Lock) error {
	return update(os.Getenv(Dir), func(s *state) error {
		s.Locks[image] = l
		return nil
	})
}

// Blocklist returns the blocklisted clients, each with its expiry in seconds.
func Blocklist() (list map[string]string, err error) {
	err = update(os.Getenv(Dir), func(s *state) error {
		list = s.Blocklist
		return nil
	})
	return list, err
}

// locks fakes rbd status, rbd lock list and rbd lock remove.
func locks(s *state, words []string, options map[string]string) error {
	list := []map[string]any{}
	if words[0] == "status" {
		if l := s.Locks[words[1]]; l.Watching {
			list = append(list, map[string]any{"client": l.Client})
		}
		return json.NewEncoder(os.Stdout).Encode(map[string]any{"watchers": list})
	}
	l, locked := s.Locks[words[2]]
	if words[1] == "list" {
		if locked {
			list = append(list, map[string]any{"id": l.ID, "locker": l.locker(), "address": "192.0.2.7:0/1234"})
		}
		return json.NewEncoder(os.Stdout).Encode(list)
	}
	if !locked || words[3] != l.ID || words[4] != l.locker() {
		return syscall.ENOENT
	}
	s.Blocklist[l.locker()] = options["--rbd_blocklist_expire_seconds"]
	delete(s.Locks, words[2])
	return nil
}
