package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
)

// capturingMachine records the commands of a capture by one word each.
type capturingMachine struct {
	deployment.Machine
	xml, fails, hangs string
	frozen            int // file systems

	mu       sync.Mutex
	commands []string
}

func (m *capturingMachine) Run(ctx context.Context, _ []byte, program string, args ...string) ([]byte, error) {
	word := map[string]string{"systemd-run": "arm", "systemctl": "disarm", "rbd": "snap"}[program]
	if word == "" {
		word = args[len(args)-2]
		if word == "dumpxml" {
			return []byte(m.xml), nil
		}
	}
	m.mu.Lock()
	m.commands = append(m.commands, word)
	m.mu.Unlock()
	if word == m.hangs {
		<-ctx.Done()
	}
	if word == m.hangs || slices.Contains(strings.Fields(m.fails), word) {
		return nil, errors.New("failed")
	}
	if word == "domfsfreeze" && !slices.Contains(args, "--quiet") {
		return fmt.Appendf(nil, "Froze %d filesystem(s)\n", m.frozen), nil
	}
	return nil, nil
}

func TestCapture(t *testing.T) {
	const agent = `<channel><target name="org.qemu.guest_agent.0" state="connected"/></channel>`
	const freeze, pause = "arm domfsfreeze ", "arm suspend snap snap resume disarm"
	for name, c := range map[string]struct {
		state, devices, fails, hangs string
		disks                        int
		want                         string // commands, and the consistency unless it fails
	}{
		"agent":                 {"running", agent, "", "", 2, freeze + pause + " domfsthaw disarm frozen"},
		"agent, one disk":       {"running", agent, "", "", 1, freeze + "snap domfsthaw disarm frozen"},
		"only ZFS":              {"running", agent, "", "", 2, freeze + pause + " domfsthaw disarm paused"},
		"only ZFS, one disk":    {"running", agent, "", "", 1, freeze + "snap domfsthaw disarm crash"},
		"Ceph hangs in a pause": {"running", agent, "", "snap", 2, freeze + pause + " domfsthaw disarm"},
		"two disks":             {"running", "", "", "", 2, pause + " paused"},
		"one disk":              {"running", "", "", "", 1, "snap crash"},
		"paused":                {"paused", agent, "", "", 2, "snap snap paused"},
		"stopped":               {"", "", "", "", 1, "snap stopped"},
		"no timer":              {"running", agent, "arm", "", 1, "arm"},
		"Ceph hangs":            {"running", agent, "", "snap", 1, freeze + "snap domfsthaw disarm"},
		"no thaw":               {"running", agent, "domfsthaw", "", 1, freeze + "snap domfsthaw"},
		"agent hangs": {
			"running", agent, "domfsthaw", "domfsfreeze", 2, freeze + "domfsthaw " + pause + " paused",
		},
		"a new disk": {"running", `<disk><source protocol="rbd" name="cinder/new"/></disk>`, "", "", 1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &capturingMachine{fails: c.fails, hangs: c.hangs, frozen: 10}
				if strings.HasPrefix(name, "only ZFS") {
					m.frozen = 0
				}
				m.xml = "<domain><uuid>web</uuid><name>i</name><os><nvram/></os><devices>" + c.devices +
					"</devices></domain>"
				h := &Agent{Part: deployment.Part{Root: t.TempDir(), Machine: m}}
				files := map[string]string{nvramFile("i"): "variables"}
				if c.state != "" {
					files[guestsDir+"/i.xml"] = `<domstatus state="` + c.state + `">` + m.xml + "</domstatus>"
				}
				for path, text := range files {
					path = filepath.Join(h.Root, path)
					err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
					if err != nil {
						t.Fatal(err)
					}
				}
				start := time.Now()
				out, err := h.Capture(t.Context(),
					openstack.CaptureOrder{VM: "web", Images: []string{"a", "b"}[:c.disks]})
				if err == nil {
					m.commands = append(m.commands, out.Consistency)
					if content, _, _ := unpackNVRAM(out.Files["nvram.gz"]); string(content) != "variables" {
						t.Errorf("UEFI variables: %q", content)
					}
					if string(out.Files[openstack.DomainFile]) != m.xml {
						t.Errorf("definition: %q", out.Files[openstack.DomainFile])
					}
				}
				if got := strings.Join(m.commands, " "); got != c.want || time.Since(start) >= holdLimit {
					t.Errorf("after %v: got %q and %v, want %q", time.Since(start), got, err, c.want)
				}
			})
		})
	}
}
