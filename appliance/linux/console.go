package linux

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Console writes a line to the machine's console, and to its screen if that is another device.
func (m Machine) Console(line string) {
	if active, _ := os.ReadFile(m.path("sys/class/tty/console/active")); !endsWithScreen(string(active)) {
		m.draw(line + "\n")
	}
	f, err := os.OpenFile(m.path("dev/console"), os.O_WRONLY|unix.O_NOCTTY, 0)
	if err != nil {
		return // the machine has no console
	}
	defer f.Close()
	fmt.Fprintln(f, line)
}

// endsWithScreen reports whether the last of the kernel's consoles, which is /dev/console, is the screen.
func endsWithScreen(consoles string) bool {
	names := strings.Fields(consoles)
	return len(names) > 0 && slices.Contains([]string{"tty0", "tty1"}, names[len(names)-1])
}

// Screen replaces the content of the machine's screen. A serial console does not show it.
func (m Machine) Screen(lines []string) {
	m.draw("\x1b[H\x1b[2J\n  " + strings.Join(lines, "\n  ") + "\n\n")
}

// draw writes to the screen, if there is one. It does not block after someone has pressed Scroll Lock.
func (m Machine) draw(text string) {
	fd, err := unix.Open(m.path("dev/tty1"), unix.O_WRONLY|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err == nil {
		unix.Write(fd, []byte(text))
		unix.Close(fd)
	}
}
