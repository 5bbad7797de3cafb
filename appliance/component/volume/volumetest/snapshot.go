package volumetest

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// snapshots lists the snapshots of an image, which are copies of its file.
func (r *rbd) snapshots(image string) (list []map[string]string) {
	files, _ := filepath.Glob(r.file(image + "@*")) // the pattern is valid
	for _, file := range files {
		list = append(list, map[string]string{"name": strings.TrimPrefix(file, r.file(image+"@"))})
	}
	return list
}

// snap fakes rbd snap.
func (r *rbd) snap(s *state, verb, name string) error {
	image, _, _ := strings.Cut(name, "@")
	switch {
	case verb == "list":
		return json.NewEncoder(os.Stdout).Encode(r.snapshots(image))
	case verb == "rm":
		return os.Remove(r.file(name))
	case slices.Contains(slices.Collect(maps.Values(s.Devices)), image):
		return syscall.EROFS
	}
	return r.createSnapshot(image, name)
}

func (r *rbd) createSnapshot(image, snapshot string) error {
	if _, err := os.Stat(r.file(snapshot)); err == nil {
		return syscall.EEXIST
	}
	return command("cp", r.file(image), r.file(snapshot)).Run()
}
