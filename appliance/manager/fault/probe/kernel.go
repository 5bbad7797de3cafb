package probe

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// kernelProbe checks the kernel log for disk I/O errors, OOM kills, missing firmware and a reset hardware clock.
type kernelProbe struct {
	probes *Probes
	// messages calls its argument for each record since the last call, or since boot.
	messages func(func(record string))
	victim   string // the last process that the OOM killer ended
}

const (
	errorWindow    = 10 * time.Minute
	errorThreshold = 3

	maxMessages    = 20_000 // per run
	maxMessageSize = 8 << 10
)

// kernelLog is the log of the running kernel (Linux: Documentation/ABI/testing/dev-kmsg).
type kernelLog struct {
	path string
	file int // 0: not open
}

// read calls handle for each record since the last call, or since boot. Each read(2) returns one record.
func (l *kernelLog) read(handle func(string)) {
	if l.file == 0 {
		file, err := unix.Open(l.path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return
		}
		l.file = file
	}
	buffer := make([]byte, maxMessageSize)
	for range maxMessages {
		n, err := unix.Read(l.file, buffer)
		switch {
		case errors.Is(err, unix.EPIPE), errors.Is(err, unix.EINTR): // EPIPE: unread records were overwritten
		case err != nil || n <= 0:
			return
		default:
			handle(string(buffer[:n]))
		}
	}
}

func (l *kernelLog) close() {
	if l.file != 0 {
		unix.Close(l.file)
	}
}

// message is a log record written by the kernel itself.
type message struct {
	number uint64 // sequence number
	text   string
}

// parseMessage parses "PRIORITY,NUMBER,MICROSECONDS,FLAGS;TEXT". It rejects records written from user space.
func parseMessage(record string) (m message, ok bool) {
	head, text, ok := strings.Cut(record, ";")
	fields := strings.SplitN(head, ",", 4)
	if !ok || len(fields) < 4 {
		return m, false
	}
	priority, err := strconv.ParseUint(fields[0], 10, 32)
	if err != nil || priority >= 8 { // the facility is in the upper bits, and the kernel's is 0
		return m, false
	}
	m.number, err = strconv.ParseUint(fields[1], 10, 64)
	if err != nil {
		return m, false
	}
	m.text, _, _ = strings.Cut(text, "\n")
	return m, true
}

var (
	// block/blk-core.c, blk_print_req_error. Unsupported commands and reservation conflicts are not disk errors.
	diskError = regexp.MustCompile(
		`^(?:blk_update_request: )?(?:I/O|timeout|critical medium|critical target|protection) error, ` +
			`dev ([^,]+), sector \d+ op 0x[0-9a-f]+:\((?:READ|WRITE|FLUSH)\)`)
	// mm/oom_kill.c, dump_oom_summary
	oomKill = regexp.MustCompile(
		`^oom-kill:constraint=.*,(?:global_oom|oom_memcg=/system\.slice/[^,]*),.*task=(.*),pid=\d+,uid=\d+$`)
	// drivers/nvme/host/multipath.c, nvme_mpath_set_disk_name: one of several paths to a disk
	nvmePath = regexp.MustCompile(`^(nvme\d+)c\d+(n\d+)$`)
	// drivers/rtc/class.c, rtc_hctosys
	clockSet = regexp.MustCompile(`: setting system clock to .* UTC \((-?\d+)\)$`)
)

func (l *kernelProbe) check(_ context.Context, f *result) {
	failures := map[string]uint64{}
	last := f.Counts["message"]
	l.messages(func(record string) {
		m, ok := parseMessage(record)
		if !ok || last > 0 && m.number <= last {
			return
		}
		f.Counts["message"] = m.number
		if found := diskError.FindStringSubmatch(m.text); found != nil {
			failures[nvmePath.ReplaceAllString(found[1], "$1$2")]++
			f.changed = true
		} else if found := oomKill.FindStringSubmatch(m.text); found != nil {
			l.victim = found[1]
		} else if found := clockSet.FindStringSubmatch(m.text); found != nil {
			f.startedAt(found[1])
		} else if found := firmwareFailure.FindStringSubmatch(m.text); found != nil {
			f.firmwareFailed(tree(l.probes.Root), found[1], found[2], found[3])
		}
	})
	f.missingFirmware(tree(l.probes.Root))
	f.exhausted(tree(l.probes.Root), l.victim)
	f.battery(tree(l.probes.Root))
	f.diskErrors(l.probes.disks(), failures, DiskErrors(l.probes.Root))
}

// diskErrors reports disks with too many I/O errors, and those in reported. failures counts errors by kernel name.
func (f *result) diskErrors(list []disk, failures map[string]uint64, reported []DiskError) {
	why := map[part]string{}
	devices := map[part]string{}
	for _, t := range reported {
		id := part("disk/" + sanitize(t.Device))
		name := t.Device
		device := t.Device
		if i := slices.IndexFunc(list, func(d disk) bool { return d.contains(t.Device) }); i >= 0 {
			if list[i].removable {
				continue
			}
			id = list[i].id
			name = list[i].String()
			device = list[i].name
		}
		why[id] = "disk " + name + ": " + t.Problem
		devices[id] = device
	}
	for _, d := range list {
		if d.removable || d.Remote() {
			continue // a standby path to a remote disk rejects reads
		}
		if n, _ := f.count("disk "+string(d.id), failures[d.name], errorWindow); n >= errorThreshold {
			why[d.id] = fmt.Sprintf(
				"disk %s failed to read or write at least %d times within 10 minutes", &d, errorThreshold)
			devices[d.id] = d.name
		}
	}
	for _, id := range slices.Sorted(maps.Keys(why)) {
		condition := f.add("disk-errors", id, why[id])
		condition.Device = devices[id]
	}
}

// exhausted reports OOM kills. It ignores pods and VMs that reached their own limit, because the host still had
// memory.
func (f *result) exhausted(t tree, victim string) {
	kills := f.delta("ended", t.pairs("proc/vmstat")["oom_kill"])
	for _, slice := range []string{"kubepods.slice", "machine.slice"} {
		events := t.pairs("sys/fs/cgroup", slice, "memory.events")
		own := f.delta(slice, events["oom_kill"])
		limits := f.delta(slice+" limit", events["oom"])
		if limits > 0 {
			kills -= min(own, kills)
		}
	}
	if n, since := f.count("ended", kills, oomReportTime); n > 0 {
		if victim == "" {
			victim = "a process"
		}
		f.add("memory-exhausted", "", "out of memory: the kernel killed "+victim).Since = since
	}
}

// oomReportTime is how long an OOM kill is reported, so that the site receives it even after a loss of connectivity.
const oomReportTime = 10 * time.Minute

// aliveKey is the key in history.Names of the last time that the host was running, by its own clock.
const aliveKey, aliveInterval = "alive", 6 * time.Hour

// startedAt records whether the hardware clock was more than a day behind when the kernel read it at boot.
func (f *result) startedAt(seconds string) {
	at, err := strconv.ParseInt(seconds, 10, 64)
	alive, unknown := time.Parse(time.RFC3339, f.Names[aliveKey])
	if err == nil && unknown == nil && time.Unix(at, 0).Before(alive.Add(-day)) {
		f.Counts["battery"] = 1
		f.changed = true
	}
}

// battery reports a hardware clock that lost the time while the host was off. It records the current time only if that
// is not earlier than the recorded one, or comes from a time server.
func (f *result) battery(t tree) {
	alive, err := time.Parse(time.RFC3339, f.Names[aliveKey])
	since := f.now.Sub(alive)
	if err != nil || since >= aliveInterval || since < 0 && t.exists(t.timeClient()+synchronized) {
		f.Names[aliveKey] = f.now.UTC().Format(time.RFC3339)
		f.changed = true
	}
	if f.Counts["battery"] == 1 {
		f.add("clock-battery", "", "the hardware clock was more than a day behind at boot")
	}
}
