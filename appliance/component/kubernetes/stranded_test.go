package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/component"
)

var _ component.StopChecker = (*Agent)(nil)

// strandedHost returns a host whose site has only the image "cached", and no uplink.
func strandedHost(t *testing.T) (h *Agent, put func(spec, node string)) {
	h, _, c := newHostOf(t)
	follow(t, h)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	h.CheckPull = func(_ context.Context, image string, _ bool) (string, error) {
		if image == "cached" {
			return "", nil
		}
		return "its registry is unreachable", nil
	}
	return h, func(spec, node string) {
		c.put("/api/v1/pods", `{"items":[{"metadata":{"namespace":"a","name":"web",
			"ownerReferences":[{"kind":"ReplicaSet","controller":true}]},"status":{"phase":"Running"},
			"spec":{`+spec+`}}]}`)
		c.put("/api/v1/nodes", `{"items":[{"metadata":{"name":"two","labels":{"zone":"b"}},"spec":{`+node+`},
			"status":{"conditions":[{"type":"Ready","status":"True"}],
			"images":[{"names":["docker.io/library/both:1"]}]}}]}`)
	}
}

func TestStrandedPods(t *testing.T) {
	h, put := strandedHost(t)
	runs := func(image, policy string) string {
		return fmt.Sprintf(`"containers":[{"image":%q,"imagePullPolicy":%q}]`, image, policy)
	}
	const taint = `"taints":[{"key":"gpu","effect":"NoSchedule"}]`
	only := runs("only:1", "IfNotPresent")
	for _, test := range []struct {
		spec, node string
		stranded   bool
	}{
		{only, "", true},
		{runs("cached", "Always"), "", false},
		{runs("cached", "Never"), "", true},
		{runs("both:1", "IfNotPresent"), "", false},
		{runs("both:1", "Always"), "", true},
		{runs("roost.local/coredns:1.14.6", "Never"), "", false},
		{`"initContainers":[{"image":"only:1"}]`, "", true},
		{`"volumes":[{"image":{"reference":"only:1"}}]`, "", true},
		{only, `"unschedulable":true`, false},
		{only, taint, false},
		{only + `,"tolerations":[{"key":"gpu","operator":"Exists"}]`, taint, true},
		{only + `,"nodeSelector":{"zone":"a"}`, "", false},
		{only + `,"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":
			[{"matchExpressions":[{"key":"zone","operator":"NotIn","values":["b"]}]}]}}}`, "", false},
	} {
		put(test.spec, test.node)
		impact, err := h.CheckStop(t.Context(), wanted())
		if err != nil || (len(impact.Blockers) > 0) != test.stranded {
			t.Errorf("%+v: the restart waits for %q, %v", test, impact.Blockers, err)
		}
		left, err := h.Drain(t.Context(), wanted(), false)
		if err != nil || len(left) != 1 || strings.HasSuffix(left[0], " is terminating") == test.stranded {
			t.Errorf("%+v: the lock waits for %q, %v", test, left, err)
		}
	}
	put(only, "")
	if left, err := h.Drain(t.Context(), wanted(), true); !slices.Equal(left, []string{"pod a/web is terminating"}) {
		t.Errorf("a forced lock waits for %q, %v", left, err)
	}
}

// TestStrandedPodOutlastsFailover keeps the blocker while the site is briefly silent, and ends it after an import.
func TestStrandedPodOutlastsFailover(t *testing.T) {
	h, put := strandedHost(t)
	put(`"containers":[{"image":"only:1"}]`, "")
	now := time.Now()
	offline := h.CheckPull
	h.Now = func() time.Time { return now }
	after := func(d time.Duration, want ...string) {
		t.Helper()
		now = now.Add(d)
		checked, err := h.CheckStop(t.Context(), wanted())
		reported, _ := h.Stop(t.Context(), wanted())
		if err != nil || !slices.Equal(checked.Blockers, want) || !slices.Equal(reported.Blockers, want) {
			t.Errorf("got %q and %q, %v", checked.Blockers, reported.Blockers, err)
		}
	}
	const blocker = "pod a/web cannot move, because node two cannot get the image only:1: " +
		"its registry is unreachable; add it with roost registry import"
	after(0, blocker)
	f := collect()
	f.Now = now
	if h.findDrain(t.Context(), nil, f) != nil || len(f.Conditions()) != 1 {
		t.Errorf("the alarms are %v", f.Conditions())
	}
	h.CheckPull = func(context.Context, string, bool) (string, error) { return "", errors.New("no leader") }
	after(verdictAge, blocker)
	after(strandedGrace)
	h.CheckPull = offline
	after(0, blocker)
	h.CheckPull = func(context.Context, string, bool) (string, error) { return "", nil }
	after(verdictAge)
}
