package cephtest

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/component/ceph/units"
)

// Peers are the monitors on other hosts, as the host of a world sees them.
type Peers struct {
	Names  []string // their monitor map
	Quorum bool     // the peers have a quorum without this host's monitor
	Up     bool     // at least one of them runs
}

// Database returns the path of a file in the directory of the world's monitor.
func (w *World) Database(name string) string {
	return filepath.Join(w.Root, units.MonitorDir("one"), name)
}

// OwnMap returns the monitor map of the world's monitor, which store.db holds, or nil.
func (w *World) OwnMap() []string {
	text, err := os.ReadFile(w.Database("store.db"))
	if err != nil {
		return nil
	}
	return strings.Fields(string(text))
}

// WriteMap gives the host a monitor's database with these names in its map.
func (w *World) WriteMap(names ...string) error {
	return errors.Join(os.MkdirAll(w.Database(""), 0o700),
		os.WriteFile(w.Database("store.db"), []byte(strings.Join(names, " ")), 0o600))
}

// OwnQuorum reports whether the world's monitor is in a quorum.
func (w *World) OwnQuorum() bool {
	names := w.OwnMap()
	return w.Units["ceph-mon@one.service"] == "active" && slices.Contains(names, "one") &&
		(len(names) == 1 || w.Peers.Up && slices.Contains(w.Peers.Names, "one"))
}

// RunUnit runs the tasks of the monitor.
func (w *World) RunUnit(_ context.Context, unit string) error {
	b, err := os.ReadFile(filepath.Join(w.Root, units.Dir, unit))
	if err != nil {
		return err
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if err := w.act("run %s", unit); err != nil {
		return err
	}
	text := string(b)
	for _, found := range credential.FindAllStringSubmatch(text, -1) {
		if _, err := os.Stat(filepath.Join(w.Root, found[2])); err != nil {
			return err
		}
	}
	if unit == "ceph-prune.service" {
		for _, path := range strings.Fields(text) {
			if strings.HasPrefix(path, units.DataDir+"/") {
				err = errors.Join(err, os.RemoveAll(filepath.Join(w.Root, path)))
			}
		}
		return err
	}
	if w.Units["ceph-mon@one.service"] == "active" {
		w.T.Errorf("%s runs beside the monitor", unit)
	}
	after := func(prefix string) string {
		_, rest, _ := strings.Cut(text, prefix)
		line, _, _ := strings.Cut(rest, "\n")
		return line
	}
	switch name, id, _ := strings.Cut(strings.TrimSuffix(unit, ".service"), "@"); name {
	case "ceph-mon-make", "ceph-mon-rebuild", "ceph-mon-isolate":
		if (w.OwnMap() != nil) != (name == "ceph-mon-isolate") {
			return errors.New("unexpected database")
		}
		err = w.WriteMap("one")
	case "ceph-mon-join":
		w.Peers.Names = append(slices.DeleteFunc(w.Peers.Names, func(n string) bool { return n == "one" }), "one")
		err = w.WriteMap(w.Peers.Names...)
	case "ceph-mon-set-aside":
		target := filepath.Join(w.Root, after("rm -rf "))
		err = errors.Join(os.RemoveAll(target), os.Rename(w.Database(""), target))
	case "ceph-mon-read":
		err = os.WriteFile(filepath.Join(w.Root, after("append:")),
			[]byte("first committed:\t1\nlast  committed:\t30\n"), 0)
	case "ceph-osd-read":
		err = os.WriteFile(filepath.Join(w.Root, after("append:")), []byte(`{"newest_map": 2`+id+`}`), 0)
	default:
		err = fmt.Errorf("unknown task %s", unit)
	}
	if mark := after("bin/touch "); err == nil && mark != "" {
		err = os.WriteFile(w.Database(filepath.Base(mark)), nil, 0o600)
	}
	return err
}

func monitorsJSON(names []string) map[string]any {
	var mons []any
	for _, name := range names {
		mons = append(mons, map[string]string{"name": name})
	}
	return map[string]any{"epoch": len(names), "mons": mons}
}

// dialMonitor is the admin socket of the world's monitor.
func (w *World) dialMonitor() (net.Conn, error) {
	if w.Units["ceph-mon@one.service"] != "active" || w.OwnMap() == nil {
		return nil, errors.New("connection refused")
	}
	status := map[string]any{"state": "probing", "monmap": monitorsJSON(w.OwnMap())}
	if w.OwnQuorum() {
		status["state"] = "peon"
		status["quorum"] = []int{0, 1, 2}
	}
	response, err := json.Marshal(status)
	here, there := net.Pipe()
	go func() {
		defer there.Close()
		if request, err := bufio.NewReader(there).ReadString(0); err == nil {
			if other := w.answerSocket(request); other != "" {
				response = []byte(other)
			}
			there.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(response))), response...))
		}
	}()
	return here, err
}

// answerSocket returns the response of the admin socket to a command other than mon_status.
func (w *World) answerSocket(request string) string {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if strings.Contains(request, `"config set"`) {
		w.Configured += request
	}
	if strings.Contains(request, `"ops"`) {
		return `{"ops": [` + w.MonitorOps + `]}`
	}
	return ""
}

// runMonitorCommand is the part of the ceph program that concerns the monitors. It reports whether it ran the command.
func (w *World) runMonitorCommand(input []byte, args []string) (out []byte, known bool, err error) {
	line := strings.Join(args, " ")
	names := w.Peers.Names
	if w.OwnQuorum() {
		names = w.OwnMap()
	}
	switch last := args[len(args)-1]; {
	case strings.Contains(line, " mon dump"):
		out, err = json.Marshal(monitorsJSON(names))
	case strings.Contains(line, " mon getmap "):
		err = os.WriteFile(last, nil, 0o600)
	case strings.Contains(line, " mon remove "):
		if err = w.act("ceph mon remove %s", last); err == nil {
			w.Peers.Names = slices.DeleteFunc(names, func(name string) bool { return name == last })
			err = w.WriteMap(w.Peers.Names...)
		}
	case strings.Contains(line, " auth ls"):
		var all []any
		for _, found := range regexp.MustCompile(`\[(\S+)\]`).FindAllStringSubmatch(w.Users, -1) {
			all = append(all, map[string]string{"entity": found[1]})
		}
		out, err = json.Marshal(map[string]any{"auth_dump": all})
	case strings.Contains(line, " auth rm "):
		w.Users = strings.ReplaceAll(w.Users, "["+last+"]", "")
	case strings.Contains(line, " mgr fail "), strings.Contains(line, " mds fail "):
	case strings.HasSuffix(line, " --recover"):
		err = w.act("ceph fs %s", last)
	case strings.HasSuffix(line, " joinable true"):
		err = w.act("ceph fs joinable in epoch %d", w.filesEpoch)
	case len(args) == 2: // commands on standard input
		if err = w.act("ceph fs batch"); err == nil {
			w.filesEpoch += strings.Count(string(input), "joinable false\n")
		}
	case last == "log":
		out = fmt.Appendf(nil, `{"log": [{"reqid": "client.900.0:1"}], "dups": [{"reqid": "mds.0.%d:9"}]}`,
			map[bool]int{false: 4, true: 305}[strings.HasSuffix(line, ".f log")])
	default:
		return nil, false, nil
	}
	return out, true, err
}
