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

// kernel looks at what the kernel says in its log: disks that fail to read or write, and programs that it ended.
type kernel struct {
	probes *Probes
	// messages calls its argument with each record since the last call, or since boot
	messages func(func(record string))
	victim   string // the program that was ended last
}

const (
	errorsWithin  = 10 * time.Minute
	errorsTooMany = 3

	mostMessages = 20_000 // at one look
	longestOne   = 8 << 10
)

// kernelLog is the log of the running kernel (Linux: Documentation/ABI/testing/dev-kmsg).
type kernelLog struct {
	path string
	file int // 0: not open
}

// read calls hear with each record since the last call, or since boot. Each read of the file returns one.
func (l *kernelLog) read(hear func(string)) {
	if l.file == 0 {
		file, err := unix.Open(l.path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return
		}
		l.file = file
	}
	buffer := make([]byte, longestOne)
	for range mostMessages {
		n, err := unix.Read(l.file, buffer)
		switch {
		case errors.Is(err, unix.EPIPE), errors.Is(err, unix.EINTR): // some were overwritten before they could be read
		case err != nil || n <= 0:
			return
		default:
			hear(string(buffer[:n]))
		}
	}
}

func (l *kernelLog) close() {
	if l.file != 0 {
		unix.Close(l.file)
	}
}

// message is a record of the kernel itself.
type message struct {
	number uint64 // grows by one with each
	text   string
}

// parseMessage reads "PRIORITY,NUMBER,MICROSECONDS,FLAGS;TEXT" and leaves out what programs wrote there.
func parseMessage(record string) (m message, ok bool) {
	head, text, ok := strings.Cut(record, ";")
	fields := strings.SplitN(head, ",", 4)
	if !ok || len(fields) < 4 {
		return m, false
	}
	priority, err := strconv.ParseUint(fields[0], 10, 32)
	if err != nil || priority >= 8 { // the facility is above the level, and the kernel's is 0
		return m, false
	}
	if m.number, err = strconv.ParseUint(fields[1], 10, 64); err != nil {
		return m, false
	}
	m.text, _, _ = strings.Cut(text, "\n")
	return m, true
}

var (
	// block/blk-core.c, blk_print_req_error: a disk that does not know a command, or is reserved by another host, has
	// no errors
	diskError = regexp.MustCompile(
		`^(?:blk_update_request: )?(?:I/O|timeout|critical medium|critical target|protection) error, ` +
			`dev ([^,]+), sector \d+ op 0x[0-9a-f]+:\((?:READ|WRITE|FLUSH)\)`)
	// mm/oom_kill.c, dump_oom_summary
	ended = regexp.MustCompile(
		`^oom-kill:constraint=.*,(?:global_oom|oom_memcg=/system\.slice/[^,]*),.*task=(.*),pid=\d+,uid=\d+$`)
	// drivers/nvme/host/multipath.c, nvme_mpath_set_disk_name: one of several ways to a disk
	nvmePath = regexp.MustCompile(`^(nvme\d+)c\d+(n\d+)$`)
	// drivers/rtc/class.c, rtc_hctosys
	clockSet = regexp.MustCompile(`: setting system clock to .* UTC \((-?\d+)\)$`)
)

func (l *kernel) find(_ context.Context, f *finds) {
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
		} else if found := ended.FindStringSubmatch(m.text); found != nil {
			l.victim = found[1]
		} else if found := clockSet.FindStringSubmatch(m.text); found != nil {
			f.startedAt(found[1])
		}
	})
	f.exhausted(tree(l.probes.Root), l.victim)
	f.battery(tree(l.probes.Root))
	f.diskErrors(l.probes.disks(), failures, Troubles(l.probes.Root))
}

// diskErrors finds disks that failed to read or write too often, by the kernel's names, or that the kernel says
// something against.
func (f *finds) diskErrors(list []disk, failures map[string]uint64, troubles []Trouble) {
	why := map[part]string{}
	for _, t := range troubles {
		id, name := part("disk/"+legible(t.Device)), t.Device
		if i := slices.IndexFunc(list, func(d disk) bool { return d.holds(t.Device) }); i >= 0 {
			if list[i].guest {
				continue
			}
			id, name = list[i].id, list[i].String()
		}
		why[id] = "disk " + name + ": " + t.Problem
	}
	for _, d := range list {
		if d.guest || d.Remote() {
			continue // a way to a remote one that waits refuses to read
		}
		if n, _ := f.count("disk "+string(d.id), failures[d.name], errorsWithin); n >= errorsTooMany {
			why[d.id] = fmt.Sprintf(
				"disk %s failed to read or write at least %d times within 10 minutes", &d, errorsTooMany)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(why)) {
		f.add("disk-errors", id, why[id])
	}
}

// exhausted finds programs that the kernel ended for lack of memory. A pod or a virtual machine that reached its own
// limit is none: the host had memory left.
func (f *finds) exhausted(t tree, victim string) {
	ended := f.grown("ended", t.pairs("proc/vmstat")["oom_kill"])
	for _, slice := range []string{"kubepods.slice", "machine.slice"} {
		events := t.pairs("sys/fs/cgroup", slice, "memory.events")
		own, limits := f.grown(slice, events["oom_kill"]), f.grown(slice+" limit", events["oom"])
		if limits > 0 {
			ended -= min(own, ended)
		}
	}
	if n, since := f.count("ended", ended, tellFor); n > 0 {
		if victim == "" {
			victim = "a program"
		}
		f.add("memory-exhausted", "", "the kernel ended "+victim+" for lack of memory").Since = since
	}
}

// tellFor is how long something that happened once is told, so that the site hears of it although the connection was
// cut.
const tellFor = 10 * time.Minute

// aliveName is when this host ran last, as far as its own clock tells.
const aliveName, alivePause = "alive", 6 * time.Hour

// startedAt notes whether the hardware's clock was more than a day behind when the kernel took the time from it.
func (f *finds) startedAt(seconds string) {
	at, err := strconv.ParseInt(seconds, 10, 64)
	alive, unknown := time.Parse(time.RFC3339, f.Names[aliveName])
	if err == nil && unknown == nil && time.Unix(at, 0).Before(alive.Add(-aDay)) {
		f.Counts["battery"], f.changed = 1, true
	}
}

// battery finds a clock that lost the time while the host was off. It remembers the present time only where that is
// not behind, or a time server told it.
func (f *finds) battery(t tree) {
	alive, err := time.Parse(time.RFC3339, f.Names[aliveName])
	since := f.now.Sub(alive)
	if err != nil || since >= alivePause || since < 0 && t.exists(synchronized) {
		f.Names[aliveName], f.changed = f.now.UTC().Format(time.RFC3339), true
	}
	if f.Counts["battery"] == 1 {
		f.add("clock-battery", "", "its clock was more than a day behind when it started")
	}
}
