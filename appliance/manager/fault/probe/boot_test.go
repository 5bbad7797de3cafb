package probe

import (
	"testing"
	"time"
)

// life is one life of the daemon.
func (h *host) life(boot string) *bootProbe {
	h.save("test", h.past)
	h.set(map[string]string{"proc/sys/kernel/random/boot_id": boot, "proc/uptime": "60.0 100.0\n"})
	h.past = h.load("test")
	return &bootProbe{probes: h.Probes}
}

func TestCrash(t *testing.T) {
	h := newHost(t,
		map[string]string{"var/lib/systemd/pstore/1/dmesg.txt": "Panic#1 Part1\n<0>Kernel panic - not syncing: old\n"})
	h.want("an old record", h.after(0, h.life("1").check))
	h.want("an orderly restart", h.after(time.Hour, h.life("2").check))
	h.set(map[string]string{
		"var/lib/systemd/pstore/2/dmesg.txt": "Oops#1 Part1\n<4>BUG: unable to handle page fault\n",
	})
	h.want("an oops", h.after(time.Hour, h.life("3").check))
	h.set(map[string]string{
		"var/lib/systemd/pstore/3/dmesg.txt": "Panic#1 Part1\n<0>Kernel panic - not syncing: Fatal exception\n<0>x\n",
	})
	l := h.life("4")
	crashed := "minor host-crashed: worker-0: crashed and restarted: Kernel panic: Fatal exception"
	h.want("a panic", h.after(time.Hour, l.check), crashed)
	h.past.stopped()
	h.want("the daemon restarted", h.after(0, h.life("4").check), crashed)
	h.set(map[string]string{"proc/uptime": "3700.0 1.0"})
	h.want("an hour later", h.after(time.Hour, l.check))
	h.set(map[string]string{"sys/class/watchdog/watchdog0/bootstatus": "32\n"})
	h.want("the watchdog", h.after(0, h.life("5").check),
		"minor host-crashed: worker-0: hung and was reset by the watchdog")
	h.set(map[string]string{"sys/class/watchdog/watchdog0/bootstatus": "0\n"})
	h.want("all is well", h.after(0, h.life("6").check))
}

func TestDaemonStuck(t *testing.T) {
	h := newHost(t, nil)
	h.want("it starts", h.after(0, h.life("1").check))
	h.past.stopped()
	h.want("it was restarted", h.after(time.Minute, h.life("1").check))
	h.want("it was killed", h.after(time.Minute, h.life("1").check))
	h.want("it was killed again", h.after(10*time.Minute, h.life("1").check),
		"major daemon-stuck: worker-0: roostd hung or crashed at least twice within an hour, and was restarted")
	h.want("the machine restarted", h.after(2*time.Hour, h.life("2").check))
}

func TestNextBoot(t *testing.T) {
	h := newHost(t, nil)
	next := ""
	h.NextBoot = func() (string, error) { return next, nil }
	l := h.life("1")
	h.want("Roost", h.after(0, l.check))
	next = "Windows Boot Manager"
	h.want("another", h.after(day, l.check),
		`major boot-entry-lost: worker-0: the firmware would boot "Windows Boot Manager" next`)
	next = ""
	h.want("somebody put Roost first", h.after(10*time.Minute, l.check))
}
