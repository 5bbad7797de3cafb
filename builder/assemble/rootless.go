package assemble

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// idRange is the number of user and group IDs that a tree may use. All IDs of Debian and of recipes are below it.
const idRange = 1 << 16

// BecomeRoot enables rootless builds. It re-executes this program as root of a user namespace, with the user's ID
// range from subuid(5) and subgid(5). It returns only if the process is already root, or on failure. The new program
// has the same process ID, arguments, environment and open files.
func BecomeRoot() error {
	if os.Geteuid() == 0 {
		ids, err := os.ReadFile("/proc/self/uid_map")
		if err != nil {
			return fmt.Errorf("cannot build: %w", err)
		}
		if err := checkIDs(string(ids)); err != nil {
			return err
		}
		// Do not leak the namespace's descriptor to child processes.
		if err := unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC); err != nil &&
			!errors.Is(err, unix.ENOSYS) {
			return fmt.Errorf("cannot build: %w", err)
		}
		return canUnshare()
	}
	u, err := user.Current()
	if err != nil {
		return fmt.Errorf("cannot build as a user: %w", err)
	}
	return fmt.Errorf("cannot build as user %s: %w; or build as root", u.Username, becomeRoot(u))
}

// becomeRoot returns only on failure. It creates the namespace and enters it with nsenter(1), because only a
// single-threaded program can enter one. unshare(1) could do both, but Ubuntu's AppArmor drops the capabilities of its
// children.
func becomeRoot(u *user.User) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if restricted(os.DirFS("/proc")) {
		return fmt.Errorf(appArmorHelp, self)
	}
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return errors.New("the program nsenter is missing (Debian's package util-linux)")
	}
	var maps [2]idMap
	for i, m := range []idMap{
		{program: "newuidmap", own: u.Uid, file: "/etc/subuid"},
		{program: "newgidmap", own: u.Gid, file: "/etc/subgid"},
	} {
		maps[i], err = m.find(u)
		if err != nil {
			return err
		}
	}
	namespace, err := makeNamespace(maps[:])
	if err != nil {
		return err
	}
	argv := append([]string{"nsenter", fmt.Sprintf("--user=/proc/self/fd/%d", namespace), "--preserve-credentials",
		"--", self}, os.Args[1:]...)
	return fmt.Errorf("cannot run %s: %w", nsenter, unix.Exec(nsenter, argv, os.Environ()))
}

// checkIDs returns an error if the user namespace's ID map (user_namespaces(7)) is too small.
func checkIDs(uidMap string) error {
	total := 0
	for line := range strings.Lines(uidMap) {
		if f := strings.Fields(line); len(f) == 3 {
			n, err := strconv.Atoi(f[2])
			if err != nil {
				return fmt.Errorf("cannot read the map of user ids: %w", err)
			}
			total += n
		}
	}
	if total < idRange {
		return fmt.Errorf(
			"cannot build in this user namespace: it has %d user IDs, and %d are needed; create one with unshare --map-root-user --map-auto", total, idRange)
	}
	return nil
}

// canUnshare checks that root may create namespaces, which containers often forbid.
func canUnshare() (err error) {
	onOwnThread(func() { err = unix.Unshare(unix.CLONE_NEWNS) })
	if errors.Is(err, unix.EPERM) {
		return errNoNamespaces
	}
	return nil // other errors surface when the namespaces are created
}

var errNoNamespaces = errors.New(
	"cannot build here: root may not create namespaces (CAP_SYS_ADMIN is missing); run the container with --privileged, or with --cap-add SYS_ADMIN and --security-opt seccomp=unconfined",
)

// freeIDs returns the usermod(8) options that assign a range that is unused in /etc/subuid and /etc/subgid.
func freeIDs() string {
	first := 100000
	for _, name := range []string{"/etc/subuid", "/etc/subgid"} {
		if text, err := os.ReadFile(name); err == nil {
			first = max(first, afterIDs(string(text)))
		}
	}
	return fmt.Sprintf("--add-subuids %[1]d-%[2]d --add-subgids %[1]d-%[2]d", first, first+idRange-1)
}

// afterIDs returns the first ID after all ranges in a subuid(5) file.
func afterIDs(text string) int {
	after := 0
	for line := range strings.Lines(text) {
		fields := strings.Split(strings.TrimSpace(line), ":")
		if len(fields) != 3 {
			continue
		}
		first, err1 := strconv.Atoi(fields[1])
		count, err2 := strconv.Atoi(fields[2])
		if err1 == nil && err2 == nil {
			after = max(after, first+count)
		}
	}
	return after
}

// findIDs looks for a large enough range that is assigned to the user by name or ID (subuid(5)).
func findIDs(r io.Reader, name, id string) (first, count string, ok bool) {
	s := bufio.NewScanner(r)
	for s.Scan() {
		owner, ids, _ := strings.Cut(s.Text(), ":")
		first, count, _ := strings.Cut(ids, ":")
		_, err := strconv.ParseUint(first, 10, 32)
		if n, err2 := strconv.Atoi(count); err == nil && err2 == nil && n >= idRange-1 &&
			(owner == name || owner == id) {
			return first, count, true
		}
	}
	return "", "", false
}
