package group

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

var update = flag.Bool("update", false, "rewrite the output in testdata")

// world is a site with the group db. Its hosts use the agent's decisions, and act only when a test lets them.
type world struct {
	facts
	want           *spec.Service
	record, backup *api.ServiceGroup
	hosts          map[string]*simulated
}

type simulated struct {
	local
	*node
	cut, broken, drains bool
}

func newWorld(names ...string) *world {
	w := &world{record: &api.ServiceGroup{Name: "db"}, hosts: map[string]*simulated{}}
	w.now = time.Unix(1e9, 0)
	w.epoch = 10
	for _, name := range names {
		n := &node{Host: &api.Host{ID: name, Name: name, Phase: api.InService}, status: &hostStatus{}}
		n.BootID = name
		n.Operational = api.Enabled
		n.Addresses = []string{"192.0.2.1"}
		n.Supports = []string{api.GroupFeature + "db", volumeFeature + "db"}
		w.nodes = append(w.nodes, n)
		w.hosts[name] = &simulated{node: n}
	}
	return w
}

func (w *world) reconcile() { w.record = place(w.record, w.want, &w.facts) }

func (h *simulated) receive(record *api.ServiceGroup) {
	if !h.cut {
		h.Order = ordersOf(h.Host, []*api.ServiceGroup{record}).Groups["db"]
	}
}

func (h *simulated) report() {
	if !h.cut {
		h.node.status = &hostStatus{Draining: h.drains, Groups: map[string]status{"db": h.reported()}}
	}
}

func (h *simulated) act() {
	switch next := h.next(true); {
	case next == adopt:
		h.adopt()
	case h.broken && (next == start || next == monitor):
		h.State = api.InstanceStopping
		h.Failure = "it broke"
		h.AtStart = next == start
	case next == start:
		h.State = api.InstanceActive
	case next == stop:
		h.State = api.InstanceStopped
	}
}

func (w *world) converge() {
	for range 30 {
		for _, h := range w.hosts {
			h.receive(w.record)
			h.act()
			h.report()
		}
		w.reconcile()
	}
}

// do applies one command of a script.
func (w *world) do(command string) error {
	verb, argument, _ := strings.Cut(command, " ")
	h := w.hosts[argument]
	switch verb {
	case "configure":
		w.want = nil
		return json.Unmarshal([]byte(argument), &w.want)
	case "wait":
		d, err := time.ParseDuration(argument)
		w.now = w.now.Add(d)
		return err
	case "cut", "connect":
		h.cut = verb == "cut"
		h.guard.BootID = h.BootID
		h.guard.Silent = h.cut
	case "proven", "cleared":
		if !h.fenced() {
			h.fence = &api.Fence{BootID: h.BootID, Proof: api.ProofLease, State: api.State(verb)}
		}
	case "reboot":
		*h = simulated{node: h.node}
		h.BootID += "'"
		h.fence = nil
		h.node.status = nil
	case "probation":
		h.guard.Probation = w.now.Add(time.Minute)
	case "break", "fix":
		h.broken = verb == "break"
	case "lock":
		h.Lock = &api.Lock{}
	case "unlock":
		h.Lock = nil
	case "drain":
		h.drains = true
	case "unlink":
		h.Addresses = nil
	case "forget":
		w.nodes = slices.DeleteFunc(w.nodes, func(n *node) bool { return n == h.node })
	case "shutdown":
		w.shutdown = argument == "begins"
	case "backup":
		w.backup = w.record
	case "restore":
		w.record = cmp.Or(w.backup, w.record)
		w.epoch += 1_000_000
		fallthrough
	case "failover":
		for _, n := range w.nodes {
			n.status = nil
		}
		w.early = true
		w.reconcile()
	default:
		p := newPlacer(w.record, w.want, &w.facts)
		from, to, _ := strings.Cut(argument, " ")
		if err := p.request(verb, api.ServiceRequest{Host: from, To: to}); err != nil {
			return err
		}
		w.record = p.ServiceGroup
	}
	return nil
}

func (w *world) String() string {
	g := w.record
	text := fmt.Sprintf("\t%s, epoch %d, standby %v", g.State, g.Epoch, g.Standby)
	if !g.Retry.IsZero() {
		text += fmt.Sprint(", retry in ", g.Retry.Sub(w.now))
	}
	for _, in := range g.Instances {
		text += fmt.Sprintf("\n\t%d %s%s (%s)%s", in.Index, in.State, label(" on ", in.HostName), in.Reason,
			label(", next ", in.Successor))
		if in.Guarded {
			text += ", guarded"
		}
	}
	return text + "\n"
}

// TestPlace runs the scripts in testdata on the hosts a, b and c. Indented lines are the resulting records.
func TestPlace(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	for _, file := range files {
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		w := newWorld("a", "b", "c")
		got := ""
		for line := range strings.Lines(string(want)) {
			if line[0] == '\t' {
				continue
			}
			got += line
			for command := range strings.SplitSeq(strings.TrimSpace(line), "; ") {
				if err := w.do(command); err != nil {
					got += "\trefused: " + err.Error() + "\n"
				}
			}
			w.converge()
			got += w.String()
		}
		if *update {
			err = os.WriteFile(file, []byte(got), 0o644)
		}
		if err != nil || !*update && got != string(want) {
			t.Errorf("%s: %v\n%s", file, err, got)
		}
	}
}
