package site

import (
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
)

// TestUndoOnTheCommandLine updates a worker and undoes that with the real verbs and the real update engine.
func TestUndoOnTheCommandLine(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	s.saveContext()
	s.shelve(s.real("2.0", nil))
	s.expects(nil, "update", "start", filepath.Join(s.dir, "operator")+":edge:2.0", "--only", "worker-0", "--wait")
	out, ok := s.roost("update", "undo", "--dry-run")
	if !ok || !strings.Contains(out, "no data is lost") || !strings.Contains(out, "edge 1.1 (undo)") {
		t.Errorf("the plan is\n%s", out)
	}
	s.expects(nil, "update", "undo", "--yes", "--wait=2m")
	s.await("worker-0", func(h *api.Host) bool { return serving(h) && h.Software.Running.Version == "1.1" })
	if out, _ := s.roost("update", "list"); !strings.Contains(out, "edge 1.1 (undo)") {
		t.Errorf("the updates are\n%s", out)
	}
	s.expects([]string{"cannot undo update"}, "update", "undo", "--yes")
	s.expects([]string{"roost host clear worker-0"}, "update", "start", "edge:2.0", "--only", "worker-0")
}
