package conformance

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"roost/builder/recipe"
	"roost/recipes"
)

const (
	conformance = `\[Conformance\]`
	serial      = `\[Serial\]`
	workloads   = `\[sig-(node|storage)\]`

	// Containers of the lab may have no cgroup limits, and their sysctls are read-only.
	needsVM = `(Pod InPlace Resize|should support sysctls)`

	// These are not conformance tests. They check what containerd 2 and crun add.
	runtimeFeatures = `must create the user namespace if set to false|should mount all volumes with proper permissions|` +
		`SupplementalGroupsPolicy was set to Strict.*should NOT add`
)

// parts divides the conformance tests into scenarios.
var parts = map[string]suite{
	"control": {selection: selection{conformance, []string{serial, workloads}}, processes: 8},
	"pods":    {selection: selection{workloads + ".*" + conformance, []string{serial, needsVM}}, processes: 6},
	"serial":  {selection: selection{conformance + ".*" + serial, nil}, processes: 1},
	"vm":      {selection: selection{needsVM + ".*" + conformance, nil}, processes: 1},
}

// TestVersion checks that the suite is that of the shipped Kubernetes.
func TestVersion(t *testing.T) {
	r, err := recipe.Loader{Shipped: recipes.FS()}.Load("kubernetes")
	if err != nil {
		t.Fatal(err)
	}
	pins, err := os.ReadFile("../../tools/conformance/go.mod")
	if err != nil {
		t.Fatal(err)
	}
	kube := r.Programs[slices.IndexFunc(r.Programs, func(p recipe.Program) bool { return p.Name == "kube" })].Modules[0]
	if want := "require " + kube.Path + " " + kube.Version + "\n"; !strings.Contains(string(pins), want) {
		t.Errorf("test/tools/conformance/go.mod needs the line %q", want)
	}
}

// TestBuild builds the suite, its images and the release, which are then cached.
func TestBuild(t *testing.T) { start(t, "conformance/build").Build("1", "kubernetes") }

func (s *site) checkParts(ctx context.Context) error {
	all, err := s.list(ctx, selection{focus: conformance})
	if err != nil {
		return err
	}
	var selected []string
	for _, part := range parts {
		names, err := s.list(ctx, part.selection)
		if err != nil {
			return err
		}
		selected = append(selected, names...)
	}
	s.Figure("conformance tests in all parts", fmt.Sprint(len(all)))
	slices.Sort(all)
	slices.Sort(selected)
	if len(all) == 0 || !slices.Equal(all, selected) {
		return fmt.Errorf("the suite has %d tests, and the parts have %d or others", len(all), len(selected))
	}
	return nil
}

// runPart are the steps that run a part of the conformance tests.
func (s *site) runPart(name string) {
	s.T.Helper()
	s.Step("each conformance test is in one part", s.checkParts)
	part := parts[name]
	part.name = "conformance, " + name
	s.run(part)
	s.Step("both hosts are still ready", s.awaitNodes)
}

func (s *site) runInContainers(part string) {
	s.T.Helper()
	s.install("kubernetes", controller(), worker())
	s.runPart(part)
}

func TestControl(t *testing.T) { start(t, "conformance/control").runInContainers("control") }
func TestPods(t *testing.T)    { start(t, "conformance/pods").runInContainers("pods") }
func TestSerial(t *testing.T)  { start(t, "conformance/serial").runInContainers("serial") }

func TestVM(t *testing.T) {
	s := start(t, "conformance/vm")
	s.installVM("kubernetes", controller())
	s.runPart("vm")
	s.run(suite{name: "features of the runtime", selection: selection{focus: runtimeFeatures}, processes: 1})
}

// TestNetworkPolicy runs the tests of NetworkPolicy, with pods on two nodes.
func TestNetworkPolicy(t *testing.T) {
	s := start(t, "conformance/network-policy")
	s.install("kubernetes", controller(), worker())
	s.run(suite{name: "NetworkPolicy", selection: selection{"Netpol", []string{"SCTP"}}, processes: 2})
}
