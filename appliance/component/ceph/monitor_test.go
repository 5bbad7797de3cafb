package ceph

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
)

// peers are the monitors on other hosts, as the host of a world sees them.
type peers struct {
	names  []string // their monitor map
	quorum bool     // they have a quorum without this host's monitor
	up     bool     // at least one of them runs
}

// database returns the path of a file in the directory of the world's monitor.
func (w *world) database(name string) string { return filepath.Join(w.root, monitorDir("one"), name) }

// ownMap returns the monitor map of the world's monitor, which store.db holds, or nil.
func (w *world) ownMap() []string {
	text, err := os.ReadFile(w.database("store.db"))
	if err != nil {
		return nil
	}
	return strings.Fields(string(text))
}

func (w *world) writeMap(names ...string) error {
	return errors.Join(os.MkdirAll(w.database(""), 0o700),
		os.WriteFile(w.database("store.db"), []byte(strings.Join(names, " ")), 0o600))
}

// ownQuorum reports whether the world's monitor is in a quorum.
func (w *world) ownQuorum() bool {
	names := w.ownMap()
	return w.units["ceph-mon@one.service"] == "active" && slices.Contains(names, "one") &&
		(len(names) == 1 || w.peers.up && slices.Contains(w.peers.names, "one"))
}

// RunUnit runs the tasks of the monitor.
func (w *world) RunUnit(_ context.Context, unit string) error {
	b, err := os.ReadFile(filepath.Join(w.root, unitDir, unit))
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.act("run %s", unit); err != nil {
		return err
	}
	text := string(b)
	for _, found := range hands.FindAllStringSubmatch(text, -1) {
		if _, err := os.Stat(filepath.Join(w.root, found[2])); err != nil {
			return err
		}
	}
	if unit == "ceph-prune.service" {
		for _, path := range strings.Fields(text) {
			if strings.HasPrefix(path, dataDir+"/") {
				err = errors.Join(err, os.RemoveAll(filepath.Join(w.root, path)))
			}
		}
		return err
	}
	if w.units["ceph-mon@one.service"] == "active" {
		w.t.Errorf("%s runs beside the monitor", unit)
	}
	after := func(prefix string) string {
		_, rest, _ := strings.Cut(text, prefix)
		line, _, _ := strings.Cut(rest, "\n")
		return line
	}
	switch name, id, _ := strings.Cut(strings.TrimSuffix(unit, ".service"), "@"); name {
	case "ceph-mon-make", "ceph-mon-rebuild", "ceph-mon-isolate":
		if (w.ownMap() != nil) != (name == "ceph-mon-isolate") {
			return errors.New("unexpected database")
		}
		err = w.writeMap("one")
	case "ceph-mon-join":
		w.peers.names = append(slices.DeleteFunc(w.peers.names, func(n string) bool { return n == "one" }), "one")
		err = w.writeMap(w.peers.names...)
	case "ceph-mon-set-aside":
		target := filepath.Join(w.root, after("rm -rf "))
		err = errors.Join(os.RemoveAll(target), os.Rename(w.database(""), target))
	case "ceph-mon-read":
		err = os.WriteFile(filepath.Join(w.root, after("append:")),
			[]byte("first committed:\t1\nlast  committed:\t30\n"), 0)
	case "ceph-osd-read":
		err = os.WriteFile(filepath.Join(w.root, after("append:")), []byte(`{"newest_map": 2`+id+`}`), 0)
	default:
		err = fmt.Errorf("unknown task %s", unit)
	}
	if mark := after("bin/touch "); err == nil && mark != "" {
		err = os.WriteFile(w.database(filepath.Base(mark)), nil, 0o600)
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
func (w *world) dialMonitor() (net.Conn, error) {
	if w.units["ceph-mon@one.service"] != "active" || w.ownMap() == nil {
		return nil, errors.New("connection refused")
	}
	status := map[string]any{"state": "probing", "monmap": monitorsJSON(w.ownMap())}
	if w.ownQuorum() {
		status["state"], status["quorum"] = "peon", []int{0, 1, 2}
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
func (w *world) answerSocket(request string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.Contains(request, `"config set"`) {
		w.configured += request
	}
	if strings.Contains(request, `"ops"`) {
		return `{"ops": [` + w.monitorOps + `]}`
	}
	return ""
}

// runMonitorCommand is the part of the ceph program that concerns the monitors. It reports whether it ran the command.
func (w *world) runMonitorCommand(input []byte, args []string) (out []byte, known bool, err error) {
	line := strings.Join(args, " ")
	names := w.peers.names
	if w.ownQuorum() {
		names = w.ownMap()
	}
	switch last := args[len(args)-1]; {
	case strings.Contains(line, " mon dump"):
		out, err = json.Marshal(monitorsJSON(names))
	case strings.Contains(line, " mon getmap "):
		err = os.WriteFile(last, nil, 0o600)
	case strings.Contains(line, " mon remove "):
		if err = w.act("ceph mon remove %s", last); err == nil {
			w.peers.names = slices.DeleteFunc(names, func(name string) bool { return name == last })
			err = w.writeMap(w.peers.names...)
		}
	case strings.Contains(line, " auth ls"):
		var all []any
		for _, found := range regexp.MustCompile(`\[(\S+)\]`).FindAllStringSubmatch(w.users, -1) {
			all = append(all, map[string]string{"entity": found[1]})
		}
		out, err = json.Marshal(map[string]any{"auth_dump": all})
	case strings.Contains(line, " auth rm "):
		w.users = strings.ReplaceAll(w.users, "["+last+"]", "")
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
