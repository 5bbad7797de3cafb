package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The modes of Ceph's messenger.
const (
	modeSecure = "secure"
	modeCRC    = "crc"
)

// encryption measures librbd on a real Ceph, with the mode that Roost uses and with Ceph's default.
func (b *bench) encryption(ctx context.Context) (_ []Row, err error) {
	k, err := b.makeTree(ctx, "ceph", backupPackages)
	if err != nil {
		return nil, err
	}
	dir := b.path("encryption")
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	self, err := os.Executable()
	if err := errors.Join(err, linkFile(self, dir+"/bench")); err != nil {
		return nil, err
	}
	b.say("%d rounds of I/O in each mode", b.rounds)
	task, _ := json.Marshal(role{Encrypt: &encrypting{Rounds: b.rounds}}) // these types always encode
	text, err := k.run(ctx, `cd /bench/encryption; exec unshare --net ./bench -role "$1"`, string(task))
	if err != nil {
		return nil, err
	}
	var rows []Row
	err = json.Unmarshal([]byte(text), &rows)
	return rows, err
}

// encrypting is the role that runs Ceph and its client in the working directory, and prints the rows.
type encrypting struct{ Rounds int }

// diskLoad is one run of rbd bench, with 16 requests in flight.
type diskLoad struct {
	what, direction, pattern string
	size, requests           int64
}

// diskCost is the time that a diskLoad took, and the CPU time of the client and the OSD.
type diskCost struct{ took, cpu time.Duration }

func (e *encrypting) run(ctx context.Context, stdout io.Writer) error {
	if err := runCeph(ctx); err != nil {
		return err
	}
	// The image is written once, so that the first round does not differ from the others.
	if err := shell(ctx, "rbd create --size 1G --image-feature layering rbd/disk\n"+
		"rbd bench --io-type write --io-size 4M --io-total 1G rbd/disk"); err != nil {
		return err
	}
	var rows []Row
	for _, load := range []diskLoad{
		{"4 MiB writes", "write", "seq", 4 << 20, 256},
		{"4 MiB reads", "read", "seq", 4 << 20, 512},
		{"random 4 KiB writes", "write", "rand", 4 << 10, 10_000},
		{"random 4 KiB reads", "read", "rand", 4 << 10, 30_000},
	} {
		costs := map[string][]diskCost{}
		for modes := []string{modeSecure, modeCRC}; len(costs[modeCRC]) < max(e.Rounds, 1); slices.Reverse(modes) {
			for _, mode := range modes {
				cost, err := load.measure(ctx, mode)
				if err != nil {
					return err
				}
				costs[mode] = append(costs[mode], cost)
			}
		}
		rows = append(rows, load.rows(costs)...)
	}
	return json.NewEncoder(stdout).Encode(rows)
}

// measure runs the load, and fails if the OSD has seen another mode.
func (l diskLoad) measure(ctx context.Context, mode string) (diskCost, error) {
	before, err := readOSDUsage(ctx)
	if err != nil {
		return diskCost{}, err
	}
	total := l.size * l.requests
	client := command(ctx, "rbd", "bench", "rbd/disk", "--ms-client-mode="+mode, "--rbd-cache=false",
		"--rbd-io-scheduler=none", "--io-threads=16", "--io-type="+l.direction, "--io-pattern="+l.pattern,
		fmt.Sprint("--io-size=", l.size), fmt.Sprint("--io-total=", total))
	begun := time.Now()
	if err := finish(client, "rbd bench"); err != nil {
		return diskCost{}, err
	}
	took := time.Since(begun)
	after, err := readOSDUsage(ctx)
	if err != nil {
		return diskCost{}, err
	}
	if encrypted := after.encrypted - before.encrypted; (encrypted > total/2) != (mode == modeSecure) {
		return diskCost{}, fmt.Errorf("the OSD encrypted %d of %d bytes in the mode %s", encrypted, total, mode)
	}
	return diskCost{took: took, cpu: processor(client) + after.cpu - before.cpu}, nil
}

// rows returns the medians of the speed and of the CPU time.
func (l diskLoad) rows(costs map[string][]diskCost) []Row {
	speed := Row{What: "RBD, " + l.what, Unit: Exchanges}
	cpu := Row{What: "CPU time of the client and the OSD for each", Unit: Microseconds}
	amount := float64(l.requests)
	if l.pattern == "seq" {
		speed.Unit = Rate
		amount *= float64(l.size) / 1e6
	}
	for _, side := range []struct{ who, mode string }{{ours, modeSecure}, {"Ceph's default, crc", modeCRC}} {
		var speeds, times []float64
		for _, c := range costs[side.mode] {
			speeds = append(speeds, amount/c.took.Seconds())
			times = append(times, float64(c.cpu.Microseconds())/float64(l.requests))
		}
		slices.Sort(speeds)
		slices.Sort(times)
		spread := fmt.Sprintf("%.0f to %.0f", speeds[0], speeds[len(speeds)-1])
		speed.Results = append(speed.Results, Result{Who: side.who, Value: speeds[len(speeds)/2], Note: spread})
		cpu.Results = append(cpu.Results, Result{Who: side.who, Value: times[len(times)/2]})
	}
	return []Row{speed, cpu}
}

// osdUsage has the counters of the OSD since its start.
type osdUsage struct {
	cpu       time.Duration
	encrypted int64 // bytes, sent and received
}

func readOSDUsage(ctx context.Context) (usage osdUsage, err error) {
	text, err := output(ctx, "ceph", "--admin-daemon", "ceph-osd.0.asok", "perf", "dump")
	if err != nil {
		return usage, err
	}
	var sections map[string]struct {
		Received int64 `json:"msgr_recv_encrypted_bytes"`
		Sent     int64 `json:"msgr_send_encrypted_bytes"`
	}
	if err := json.Unmarshal([]byte(text), &sections); err != nil {
		return usage, fmt.Errorf("cannot read the counters of the OSD: %w", err)
	}
	for _, s := range sections {
		usage.encrypted += s.Received + s.Sent
	}
	// The user and system times in proc_pid_stat(5), in hundredths of a second.
	text, err = output(ctx, "sh", "-c", `set -- $(cat "/proc/$(cat osd.pid)/stat"); echo $((${14} + ${15}))`)
	if err != nil {
		return usage, err
	}
	ticks, err := strconv.Atoi(strings.TrimSpace(text))
	usage.cpu = time.Duration(ticks) * 10 * time.Millisecond
	return usage, err
}
