package conformance

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"roost/appliance/lab"
	"roost/builder/recipe"
	"roost/recipes"
	"roost/test/e2e"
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

func runPart(t *testing.T, name string, worker e2e.Machine) {
	s := start(t, "conformance/"+name)
	s.Step("each conformance test is in one part", s.checkParts)
	s.Virtual = worker.Kind != lab.Container
	s.install("kubernetes", e2e.Container("c1", "1"), worker)
	if s.Virtual {
		s.Step("only the VM takes pods", s.cordonController)
	}
	part := parts[name]
	part.name = "conformance, " + name
	s.run(part)
	if s.Virtual {
		s.run(suite{name: "features of the runtime", selection: selection{focus: runtimeFeatures}, processes: 1})
	}
	s.Step("both hosts are still ready", s.awaitNodes)
}

func (s *site) cordonController(ctx context.Context) error {
	_, err := s.Kubectl(ctx, "", "cordon", "controller-0")
	return err
}

func container() e2e.Machine { return e2e.Container("c2", "1") }
func vm() e2e.Machine        { return e2e.VM(lab.Spec{Name: "m2", CPUs: 2, Memory: 5 << 30}) }

func TestControl(t *testing.T) { runPart(t, "control", container()) }
func TestPods(t *testing.T)    { runPart(t, "pods", container()) }
func TestSerial(t *testing.T)  { runPart(t, "serial", container()) }
func TestVM(t *testing.T)      { runPart(t, "vm", vm()) }

// TestNetworkPolicy runs the tests of NetworkPolicy, with pods on two nodes.
func TestNetworkPolicy(t *testing.T) {
	s := start(t, "conformance/network-policy")
	s.install("kubernetes", e2e.Container("c1", "1"), container())
	s.run(suite{name: "NetworkPolicy", selection: selection{"Netpol", []string{"SCTP"}}, processes: 2})
}
