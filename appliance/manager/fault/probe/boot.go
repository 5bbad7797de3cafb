package probe

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/linux"
)

// bootProbe checks how the previous boot and the previous run of the daemon ended, and what the firmware boots next.
type bootProbe struct {
	probes      *Probes
	initialized bool

	next string    // boot entry that the firmware would start instead of Roost
	read time.Time // time when next was read; reading it stalls some machines for milliseconds
}

const (
	crashReportTime = time.Hour // how long after boot a crash is reported; only an operator clears the alarm

	killWindow    = time.Hour
	killThreshold = 2

	running, crashes = "running", "crashes" // keys in history.Names
)

func (l *bootProbe) check(_ context.Context, f *result) {
	if !l.initialized {
		l.initialized = true
		f.started()
		if !l.probes.Contained {
			f.crashed(l.probes.Root)
		}
	}
	if n, since := f.count("killed", 0, killWindow); n >= killThreshold {
		f.add("daemon-stuck", "", "roostd hung or crashed at least twice within an hour, and was restarted").
			Since = since
	}
	seconds, _, _ := strings.Cut(tree(l.probes.Root).text("proc/uptime"), " ")
	up, err := strconv.ParseFloat(seconds, 64)
	if why := f.Names["crash"]; why != "" && err == nil && up < crashReportTime.Seconds() {
		f.add("host-crashed", "", why).Since = f.now.Add(-time.Duration(up) * time.Second).Truncate(time.Minute)
	}
	if since := f.now.Sub(l.read); l.probes.NextBoot != nil && (since >= day || since < 0 || l.next != "") {
		if next, err := l.probes.NextBoot(); err == nil {
			l.next = next
			l.read = f.now
		}
	}
	if l.next != "" {
		f.add("boot-entry-lost", "", "the firmware would boot \""+l.next+"\" next")
	}
}

// started records that the daemon is running, and counts an unclean exit of its previous run in this boot.
func (f *result) started() {
	if f.Names[running] == f.Boot {
		f.count("killed", 1, killWindow)
	}
	f.Names[running] = f.Boot
	f.changed = true
}

// stopped records a clean exit of the daemon.
func (h *history) stopped() {
	h.Names[running] = ""
	h.changed = true
}

// crashed detects whether the previous boot ended in a crash, from pstore records or the watchdog's boot status.
func (f *result) crashed(root string) {
	if f.Names["boot"] == f.Boot {
		return // already checked in this boot
	}
	first := f.Names["boot"] == ""
	f.Names["boot"] = f.Boot
	f.Names["crash"] = ""
	f.changed = true
	records, err := linux.Machine{Root: root}.Pstore()
	if err != nil {
		return
	}
	known := strings.Split(f.Names[crashes], "\n")
	var all []string
	for path, text := range records {
		all = append(all, path)
		if why := panicOf(text); why != "" && !first && !slices.Contains(known, path) {
			f.Names["crash"] = "crashed and restarted: " + why
		}
	}
	slices.Sort(all)
	f.Names[crashes] = strings.Join(all, "\n")
	const reset = 0x20 // WDIOF_CARDRESET of linux/watchdog.h
	for _, file := range tree(root).glob("sys/class/watchdog/*/bootstatus") {
		if status, known := tree(root).number(file); known && status&reset != 0 && f.Names["crash"] == "" {
			f.Names["crash"] = "hung and was reset by the watchdog"
		}
	}
}

// panicOf returns the panic message in a kernel log. It ignores warnings and oopses, which the kernel survives.
func panicOf(log string) string {
	_, after, found := strings.Cut(log, "Kernel panic - not syncing: ")
	if !found {
		return ""
	}
	line, _, _ := strings.Cut(after, "\n")
	return "Kernel panic: " + strings.TrimSpace(line)
}
