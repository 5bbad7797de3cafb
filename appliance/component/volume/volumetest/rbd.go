// Package volumetest fakes the Ceph tools that package volume uses: images are files in a directory, block devices are
// loop devices, and shared volumes are empty tmpfs mounts.
//
// A test binary acts as rbd by calling [Become] first.
package volumetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Dir is the environment variable that makes a test binary act as rbd. It names the directory of images and state.
const Dir = "ROOST_RBD_DIR"

// Become runs the fake rbd and exits if the environment requests it. Otherwise it returns.
func Become() {
	dir := os.Getenv(Dir)
	if dir == "" || len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "-test.") {
		return
	}
	err := (&rbd{dir: dir}).run(os.Args[1:])
	var errno syscall.Errno
	var exitErr *exec.ExitError
	switch {
	case err == nil:
		os.Exit(0)
	case errors.As(err, &exitErr):
		os.Exit(exitErr.ExitCode())
	case errors.As(err, &errno):
		fmt.Fprintf(os.Stderr, "rbd: %v\n", err)
		os.Exit(int(errno))
	}
	fmt.Fprintf(os.Stderr, "rbd: %v\n", err)
	os.Exit(1)
}

// rbd is one call of the program.
type rbd struct{ dir string }

// state persists between calls.
type state struct {
	Meta    map[string]map[string]string // metadata by image
	Shared  map[string]string            // sizes of shared volumes and their snapshots
	Devices map[string]string            // device to image
	Locks   map[string]Lock              // locks of other hosts, by image

	Parents map[string]string // parents by clone
	Clones  map[string]string // by shared volume: its snapshot until it is complete, then ""
	Keys    []string          // keys of an omap

	Calls  *int // calls until they fail
	Failed bool

	Blocklist map[string]string // expiry in seconds, by client
}

// split separates the options of a call from its positional arguments.
func (r *rbd) split(args []string) (words []string, options map[string]string) {
	options = map[string]string{}
	for i := 0; i < len(args); i++ {
		switch a := args[i]; {
		case slices.Contains([]string{"--no-progress", "--read-only", "--no_shrink", "--namespace-isolated",
			"--retain-snapshots"}, a):
			options[a] = "yes"
		case strings.HasPrefix(a, "--") && strings.Contains(a, "="):
			name, value, _ := strings.Cut(a, "=")
			options[name] = value
		case strings.HasPrefix(a, "--"):
			options[a] = args[i+1]
			i++
		default:
			words = append(words, a)
		}
	}
	return words, options
}

func (r *rbd) run(args []string) error {
	words, options := r.split(args)
	return r.counted(func(s *state) error { return r.do(s, words, options) })
}

// update changes the state in a directory.
func update(dir string, change func(*state) error) error {
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	s := state{Meta: map[string]map[string]string{}, Shared: map[string]string{}, Devices: map[string]string{},
		Locks: map[string]Lock{}, Blocklist: map[string]string{}, Parents: map[string]string{},
		Clones: map[string]string{}}
	if b, err := os.ReadFile(filepath.Join(dir, "state.json")); err == nil {
		if err := json.Unmarshal(b, &s); err != nil {
			return err
		}
	}
	if err := change(&s); err != nil {
		return err
	}
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "state.json"), b, 0o600)
}

// do executes a call.
func (r *rbd) do(s *state, words []string, options map[string]string) error {
	switch {
	case words[0] == "device":
		return r.device(s, words[1:], options)
	case strings.Contains(words[0], "@"):
		return mount(words[0], words[1])
	case words[0] == "fs":
		return s.cephFS(words[1:], options)
	case strings.Contains(words[0], "omap") && !strings.HasPrefix(words[1], "rbd_header."):
		return omap(s, words)
	}
	switch words[0] {
	case "create":
		if _, err := os.Stat(r.file(words[1])); err == nil {
			return syscall.EEXIST
		}
		return r.resize(words[1], options["--size"])
	case "info":
		info, err := os.Stat(r.file(words[1]))
		if err != nil {
			return syscall.ENOENT
		}
		id := strings.Replace(words[1], "/", "_", 1)
		if strings.Contains(id, "+") { // no host maps it, so setMeta does not need its name
			id = fmt.Sprint(info.Sys().(*syscall.Stat_t).Ino)
		}
		fmt.Printf(`{"id":%q,"size":%d,"snapshot_count":%d}`+"\n", id, info.Size(), s.children(words[1]))
		return nil
	case "resize":
		return r.resize(words[1], options["--size"])
	case "snap":
		return r.snap(s, words[1], words[2])
	case "rm":
		return r.remove(s, words[1])
	case "clone":
		return r.clone(s, words[1], words[2])
	case "flatten", "rename":
		return r.change(s, words[0], words[1], words[2:])
	case "image-meta":
		if words[1] == "set" {
			return r.change(s, words[1], words[2], words[3:])
		}
		return json.NewEncoder(os.Stdout).Encode(s.Meta[words[2]])
	case "setomapval":
		return setMeta(s, words[1], words[2])
	case "lock", "status":
		return locks(s, words, options)
	}
	return syscall.EINVAL
}

// remove fakes rbd rm.
func (r *rbd) remove(s *state, image string) error {
	switch {
	case slices.Contains(slices.Collect(maps.Values(s.Devices)), image):
		return syscall.EBUSY
	case len(r.snapshots(image)) > 0 || s.children(image) > 0:
		return syscall.ENOTEMPTY
	case os.Remove(r.file(image)) != nil:
		return syscall.ENOENT
	}
	delete(s.Meta, image)
	delete(s.Parents, image)
	return nil
}

// setMeta fakes rados setomapval for the metadata in the header of an image.
func setMeta(s *state, object, key string) error {
	image := strings.Replace(strings.TrimPrefix(object, "rbd_header."), "_", "/", 1)
	value, err := io.ReadAll(os.Stdin)
	if s.Meta[image] == nil {
		s.Meta[image] = map[string]string{}
	}
	s.Meta[image][strings.TrimPrefix(key, "metadata_")] = string(value)
	return err
}

// file returns the backing file of an image.
func (r *rbd) file(image string) string {
	return filepath.Join(r.dir, strings.ReplaceAll(image, "/", "@"))
}

func (r *rbd) resize(image, size string) error {
	n, err := strconv.ParseInt(strings.TrimSuffix(size, "M"), 10, 64)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(r.file(image), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Truncate(n << 20)
}

// device fakes rbd device.
func (r *rbd) device(s *state, words []string, options map[string]string) error {
	switch words[0] {
	case "list":
		list := []map[string]string{}
		for device, image := range s.Devices {
			pool, name, _ := strings.Cut(image, "/")
			list = append(list, map[string]string{"id": "0", "pool": pool, "namespace": "", "name": name,
				"snap": "-", "device": device})
		}
		return json.NewEncoder(os.Stdout).Encode(list)
	case "map":
		if _, locked := s.Locks[words[1]]; locked && strings.Contains(options["--options"], "exclusive") {
			return syscall.EROFS
		}
		if _, err := os.Stat(r.file(words[1])); errors.Is(err, fs.ErrNotExist) {
			return syscall.ENOENT
		}
		out, err := exec.Command("losetup", "--find", "--show", r.file(words[1])).Output()
		if err != nil {
			return err
		}
		device := strings.TrimSpace(string(out))
		s.Devices[device] = words[1]
		fmt.Println(device)
		return nil
	case "unmap":
		if err := checkUnused(words[1]); err != nil && options["--options"] != "force" {
			return err
		}
		delete(s.Devices, words[1])
		return command("losetup", "--detach", words[1]).Run()
	}
	return syscall.EINVAL
}

// checkUnused returns EBUSY if a device is in use. losetup would instead detach it lazily.
func checkUnused(device string) error {
	f, err := os.OpenFile(device, os.O_RDONLY|syscall.O_EXCL, 0)
	if err != nil {
		return syscall.EBUSY
	}
	return f.Close()
}

func command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd
}
