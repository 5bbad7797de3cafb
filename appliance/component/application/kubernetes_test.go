package application

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec/patch"
)

// Paths in the namespace till.
const (
	claimsAt    = "/api/v1/namespaces/till/persistentvolumeclaims/"
	podsAt      = "/api/v1/namespaces/till/pods/"
	setsAt      = "/apis/apps/v1/namespaces/till/statefulsets/"
	snapshotsAt = "/apis/snapshot.storage.k8s.io/v1/namespaces/till/volumesnapshots/"
)

// apiServer stores objects by their paths. It ignores selectors.
type apiServer struct {
	Access
	url      string
	editable bool

	mu      sync.Mutex
	objects map[string]patch.Object
	writes  int // number of writes until it fails once; 0: it does not
}

// newAPIServer has an application with one claim in Ceph and a local one, beside the claim of another.
func newAPIServer(t *testing.T) (*apiServer, *kubernetes) {
	s := &apiServer{editable: true, objects: map[string]patch.Object{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.url = server.URL
	const ours = `"annotations": {"meta.helm.sh/release-name": "till"}`
	const bound = `"status": {"phase": "Bound"}`
	s.merge(setsAt+"db", `{"metadata": {`+ours+`}, "spec": {"replicas": 2,
		"volumeClaimTemplates": [{"metadata": {"name": "data"}}],
		"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}}`)
	s.merge(claimsAt+"data-db-0", `{"metadata": {"uid": "old", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
		"spec": {"volumeName": "ceph", "storageClassName": "fast"}, `+bound+`}`)
	s.merge(claimsAt+"local", `{"metadata": {`+ours+`}, "spec": {"volumeName": "local"}, `+bound+`}`)
	s.merge(claimsAt+"data-db-other-0", `{"spec": {"volumeName": "ceph"}, `+bound+`}`)
	s.merge("/api/v1/persistentvolumes/ceph", `{"spec": {"csi": {"driver": "rbd"}}}`)
	s.merge("/api/v1/persistentvolumes/local", `{"spec": {"csi": {"driver": "local"}}}`)
	s.merge("/apis/snapshot.storage.k8s.io/v1/volumesnapshotclasses/ceph", `{"driver": "rbd"}`)
	return s, &kubernetes{access: s, flush: func(context.Context, string, string) error { return nil }}
}

func (s *apiServer) Connect(context.Context) (*kube.Client, error) {
	return kube.NewClient(s.url, &http.Transport{}), nil
}

func (s *apiServer) OperatorRights(context.Context, *kube.Client, string, string) (_, _ bool, _ error) {
	return true, s.editable, nil
}

func (s *apiServer) merge(at, text string) {
	change, err := patch.Parse([]byte(text))
	if err != nil {
		panic(err)
	}
	created := patch.Object{"metadata": patch.Object{"name": path.Base(at), "creationTimestamp": time.Now()}}
	s.objects[at] = patch.Merge(patch.Merge(created, s.objects[at]), change)
}

func (s *apiServer) text(at string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text, _ := json.Marshal(s.objects[at])
	return string(text)
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := r.URL.Path
	body, _ := io.ReadAll(r.Body)
	switch r.Method {
	case http.MethodGet:
		s.get(w, at)
		return
	case http.MethodDelete:
		delete(s.objects, at)
	case http.MethodPost:
		var object struct{ Metadata kube.Meta }
		json.Unmarshal(body, &object)
		s.merge(at+"/"+object.Metadata.Name, string(body))
	default:
		s.merge(at, string(body))
	}
	s.writes--
	if s.writes == 0 {
		http.Error(w, "the response is lost", http.StatusServiceUnavailable)
	}
}

func (s *apiServer) get(w http.ResponseWriter, at string) {
	var items []any
	for _, other := range slices.Sorted(maps.Keys(s.objects)) {
		if path.Dir(other) == at {
			items = append(items, s.objects[other])
		}
	}
	switch {
	case s.objects[at] != nil:
		json.NewEncoder(w).Encode(s.objects[at])
	case strings.HasSuffix(at, "s"):
		json.NewEncoder(w).Encode(patch.Object{"items": items})
	default:
		http.NotFound(w, nil)
	}
}

func till() target { return target{"till", entry("good")} }

func TestPreparation(t *testing.T) {
	s, k := newAPIServer(t)
	s.editable = false
	if err := k.prepare(t.Context(), till(), ""); !isFinal(err) || s.writes != 0 {
		t.Errorf("in a privileged namespace: %v, after %d writes", err, -s.writes)
	}
	s.editable = true
	s.merge("/api/v1/namespaces/till/secrets/till", `{"data": {"admin": "b3RoZXI="}}`)
	if err := k.prepare(t.Context(), till(), ""); !isFinal(err) || s.writes != 0 {
		t.Errorf("with somebody's Secret: %v, after %d writes", err, -s.writes)
	}
	delete(s.objects, "/api/v1/namespaces/till/secrets/till")
	wide := till()
	wide.ClusterWide = true
	s.merge("/api/v1/namespaces/till", "{}")
	if err := k.prepare(t.Context(), wide, ""); !isFinal(err) || s.writes != 0 {
		t.Errorf("clusterWide in a namespace of operators: %v, after %d writes", err, -s.writes)
	}
	err := k.prepare(t.Context(), till(), "")
	if err != nil || strings.Contains(s.text(setsAt+"db"), `"Delete"`) ||
		!strings.Contains(s.text(claimsAt+"local"), "keep") {
		t.Errorf("%v; the objects are %s and %s", err, s.text(setsAt+"db"), s.text(claimsAt+"local"))
	}
}

// TestFlushPrecedesSnapshot also checks that a claim is flushed once, and that a failure of that stops nothing.
func TestFlushPrecedesSnapshot(t *testing.T) {
	s, k := newAPIServer(t)
	k.log = slog.New(slog.DiscardHandler)
	var flushed []string
	k.flush = func(_ context.Context, namespace, claim string) error {
		if s.objects[snapshotsAt+"till-data-db-0-1"] != nil {
			t.Error("the snapshot already exists")
		}
		flushed = append(flushed, namespace+"/"+claim)
		return errors.New("the host does not respond")
	}
	for range 2 {
		_, err := k.snapshot(t.Context(), till(), "1")
		if err == nil || !strings.Contains(err.Error(), "not complete") {
			t.Fatal(err)
		}
	}
	if !slices.Equal(flushed, []string{"till/data-db-0"}) {
		t.Errorf("flushed %q", flushed)
	}
}

// The copy of the snapshot 1 of the claim in Ceph, and its volume.
const (
	copyAt       = claimsAt + "till-data-db-0-1"
	copyVolumeAt = "/api/v1/persistentvolumes/copy"
)

// beginRestore takes a snapshot, and asks for its copy.
func beginRestore(t *testing.T) (*apiServer, *kubernetes, *snapshot) {
	s, k := newAPIServer(t)
	if _, err := k.snapshot(t.Context(), till(), "1"); err == nil || isFinal(err) {
		t.Fatalf("an incomplete snapshot: %v", err)
	}
	s.merge(snapshotsAt+"till-data-db-0-1", `{"status": {"readyToUse": true}}`)
	names, err := k.snapshot(t.Context(), till(), "1")
	if err != nil || !slices.Equal(names, []string{"data-db-0"}) {
		t.Fatalf("the snapshots are of %v, %v", names, err)
	}
	from := &snapshot{ApplicationSnapshots: api.ApplicationSnapshots{ID: "1", Claims: names}}
	_, err = k.planRestore(t.Context(), till(), from, "")
	if err == nil || isFinal(err) || !strings.Contains(s.text(copyAt), "VolumeSnapshot") {
		t.Fatalf("before the copy %s is bound: %v", s.text(copyAt), err)
	}
	return s, k, from
}

// planCopied completes the copy, and returns the plan.
func planCopied(t *testing.T, s *apiServer, k *kubernetes, from *snapshot) *restore {
	s.merge(copyAt, `{"spec": {"volumeName": "copy"}, "status": {"phase": "Bound"}}`)
	s.merge(copyVolumeAt, `{"spec": {"claimRef": {"name": "till-data-db-0-1", "uid": "of-copy"}},
		"status": {"phase": "Bound"}}`)
	plan, err := k.planRestore(t.Context(), till(), from, "")
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// TestRestoreOfSnapshots loses the response to each write of a restore once.
func TestRestoreOfSnapshots(t *testing.T) {
	for lost := 1; lost <= 9; lost++ {
		s, k, from := beginRestore(t)
		s.merge(podsAt+"job", `{"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data-db-0"}}]}}`)
		plan := planCopied(t, s, k, from)
		s.writes = lost
		for tries := 0; k.restore(t.Context(), till(), plan) != nil; tries++ {
			isStopped := strings.Contains(s.text(setsAt+"db"), `"replicas":0`)
			if tries > 3 || s.text(claimsAt+"data-db-0") == "null" && !isStopped {
				t.Fatalf("after %d tries, the StatefulSet is %s", tries, s.text(setsAt+"db"))
			}
			if s.text(copyAt) == "null" && strings.Contains(s.text(copyVolumeAt), "of-copy") {
				t.Fatal("the copy was deleted with its volume")
			}
		}
		s.writes = 0
		s.merge(claimsAt+"data-db-0", `{"metadata": {"uid": "new"}}`)
		s.merge(copyVolumeAt, `{"spec": {"claimRef": {"uid": "new"}}}`)
		err := k.restore(t.Context(), till(), plan) // a successor repeats it
		got := s.text(claimsAt + "data-db-0")
		if err != nil || !strings.Contains(got, `"volumeName":"copy"`) || !strings.Contains(got, "fast") ||
			!strings.Contains(got, "new") || strings.Contains(got, "bind-completed") {
			t.Errorf("%v; the claim is %s", err, got)
		}
		if !strings.Contains(s.text(copyVolumeAt), `{"name":"data-db-0","uid":"new"}`) || s.text(copyAt) != "null" ||
			!strings.Contains(s.text(setsAt+"db"), `"replicas":2`) {
			t.Errorf("the objects are %s, %s and %s", s.text(copyVolumeAt), s.text(copyAt), s.text(setsAt+"db"))
		}
	}
}

func TestFailedRestoreKeepsClaim(t *testing.T) {
	for name, fail := range map[string]func(*apiServer, *kubernetes, *snapshot) error{
		"the snapshot is deleted": func(s *apiServer, k *kubernetes, from *snapshot) error {
			delete(s.objects, snapshotsAt+"till-data-db-0-1")
			_, err := k.planRestore(t.Context(), till(), from, "")
			return err
		},
		"the copy never gets a volume": func(s *apiServer, k *kubernetes, from *snapshot) error {
			s.merge(copyAt, `{"metadata": {"creationTimestamp": "2020-01-01T00:00:00Z"}}`)
			_, err := k.planRestore(t.Context(), till(), from, "")
			return err
		},
		"the copy is deleted": func(s *apiServer, k *kubernetes, from *snapshot) error {
			plan := planCopied(t, s, k, from)
			s.merge(copyVolumeAt, `{"status": {"phase": "Released"}}`)
			return k.restore(t.Context(), till(), plan)
		},
	} {
		s, k, from := beginRestore(t)
		err := fail(s, k, from)
		if !isFinal(err) || !strings.Contains(s.text(claimsAt+"data-db-0"), "old") || s.text(copyAt) != "null" ||
			!strings.Contains(s.text(setsAt+"db"), `"replicas":2`) {
			t.Errorf("%s: %v; the objects are %v", name, err, s.objects)
		}
	}
}
