package probe

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestReadOnlyFilesystem has the kernel remount the state partition read-only, as it does after an I/O error.
func TestReadOnlyFilesystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the probe's timeout must not depend on the speed of the machine
		h := newHost(t, map[string]string{"proc/self/mountinfo": installed})
		l := &filesystemProbe{root: tree(h.Root)}
		h.want("writable", h.after(0, l.check))
		h.set(map[string]string{"proc/self/mountinfo": strings.ReplaceAll(installed, "/dev/sda4 rw", "/dev/sda4 ro")})
		h.want("remounted", h.after(time.Minute, l.check),
			"critical filesystem-read-only filesystem/var: worker-0: the kernel stopped writing to /var")
		h.set(map[string]string{"proc/self/mountinfo": installed})
		h.want("repaired", h.after(time.Minute, l.check))
	})
}
