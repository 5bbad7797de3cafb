// Package cluster holds the scenarios of Kubernetes and Ceph on several hosts.
//
// Clients write numbered records while hosts fail, join and leave. A scenario fails if an acknowledged record is lost
// or the site does not heal by itself. Pauses are figures of the record and are never asserted, because they depend on
// the computer's load.
package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/images/sleep"
	"roost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

// The hosts of a site.
const (
	first  = "controller-0"
	second = "controller-1"
	third  = "controller-2"
	fourth = "controller-3"
)

const siteAddress = "10.77.0.10"

// site adds the steps of this area to those of the harness.
type site struct {
	*e2e.Site
	kubernetes bool                    // the site runs Kubernetes beside Ceph
	openStack  bool                    // likewise OpenStack, and its hosts are hypervisors
	machines   map[string]*lab.Machine // by host name, including hosts that have not joined
	hosts      []string                // hosts that have joined and not left
	workers    []string                // further hosts, which have no role and no OSD
	witnesses  int                     // among hosts; they have only a monitor
	routed     bool                    // the hosts have a gateway, behind which the witness is
	wan        *lab.WAN                // the witness's uplink
	withoutVMs string                  // a controller that is no hypervisor
	writerPods int                     // 0: one on each of three hosts, except on a witness
	osds       int                     // that Ceph must have
	shutdownAt time.Time               // of the last request

	ledger     ledger
	receiving  bool   // the ledger receives the reports of writer.py
	kinds      []kind // of the clients that run
	access     atomic.Pointer[access]
	movedTo    atomic.Pointer[string] // the site's address; nil: siteAddress
	clients    sync.WaitGroup
	stopWriter context.CancelFunc       // ends the client of RBD and CephFS
	longest    map[string]time.Duration // by the name of a figure
}

func start(t *testing.T, scenario string) *site {
	t.Helper()
	s := &site{Site: e2e.New(t, scenario), machines: map[string]*lab.Machine{}, longest: map[string]time.Duration{}}
	t.Cleanup(func() { // before the lab is taken down
		s.clients.Wait()
		if t.Failed() && s.Lab != nil {
			s.diagnose()
		}
	})
	return s
}

var digits = regexp.MustCompile(`[0-9]+`)

// await calls check until it succeeds, and prints each new reason. The stock clients are too expensive for the
// interval of [e2e.Site.Eventually].
func (s *site) await(ctx context.Context, check func() error) error {
	var last error
	for printed := ""; ; {
		err := check()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil && last != nil {
			return last
		}
		last = err
		if reason := digits.ReplaceAllString(err.Error(), "#"); reason != printed {
			printed = reason
			s.Progress(reason)
			fmt.Fprintf(s.Out, "      %s waiting: %.300s\n", time.Now().Format(time.TimeOnly),
				strings.Join(strings.Fields(err.Error()), " "))
		}
		if !sleep.For(ctx, 2*time.Second) {
			return last
		}
	}
}

// stock runs a client of the release from outside the site, and returns its output.
func (s *site) stock(ctx context.Context, input string, args ...string) (string, error) {
	cmd, err := s.Stock(ctx, args...)
	if err != nil {
		return "", err
	}
	var out, errs bytes.Buffer
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := s.Run(cmd); err != nil {
		return out.String(), fmt.Errorf("%.200s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(errs.Bytes()))
	}
	return out.String(), nil
}

// ceph runs a command of ceph, and decodes its JSON unless into is nil.
func (s *site) ceph(ctx context.Context, into any, args ...string) error {
	out, err := s.stock(ctx, "", append([]string{"timeout", "60", "ceph", "--format=json"}, args...)...)
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal([]byte(out), into)
}

func (s *site) kubectl(ctx context.Context, args ...string) (string, error) {
	out, err := s.stock(ctx, "", append([]string{"kubectl", "--request-timeout=30s"}, args...)...)
	return strings.TrimSpace(out), err
}

// diagnose prints the state of the site after a failure.
func (s *site) diagnose() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	commands := []string{"ceph status", "ceph health detail", "ceph osd df tree", "ceph osd blocklist ls"}
	if s.kubernetes {
		commands = append(commands, "kubectl get nodes,pods,pvc,services --all-namespaces -o wide",
			"kubectl get events --field-selector type=Warning", "kubectl logs --selector app=writer --prefix")
	}
	for _, verb := range []string{"site status", "host list", "alarm list"} {
		_ = s.Roost(ctx, strings.Fields(verb)...) // it prints its error
	}
	for _, command := range commands {
		out, err := s.stock(ctx, "", strings.Fields("timeout 10 "+command)...)
		if err != nil {
			out += err.Error()
		}
		fmt.Fprintf(s.Out, "      $ %s\n%s\n", command, out)
	}
}
