package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// process is roost with a terminal as its standard input.
type process struct {
	t        *testing.T
	cmd      *exec.Cmd
	terminal *os.File
	stderr   *bufio.Reader
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openTerminal returns the end of a new pseudoterminal that a program uses.
func openTerminal(t *testing.T) *os.File {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	t.Cleanup(func() { master.Close() })
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	check(t, err)
	check(t, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	terminal, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	t.Cleanup(func() { terminal.Close() })
	return terminal
}

// startRoost runs a command in a directory, which also has its contexts.
func startRoost(t *testing.T, dir, line string) *process {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	p := &process{t: t, cmd: exec.CommandContext(ctx, "roost", strings.Fields(line)...), terminal: openTerminal(t)}
	p.cmd.Dir = dir
	p.cmd.Env = []string{"HOME=" + dir}
	p.cmd.Stdin = p.terminal
	stderr, err := p.cmd.StderrPipe()
	check(t, err)
	p.stderr = bufio.NewReader(stderr)
	check(t, p.cmd.Start())
	return p
}

// expect reads the standard error up to a text.
func (p *process) expect(text string) {
	p.t.Helper()
	for read := ""; !strings.HasSuffix(read, text); {
		next, err := p.stderr.ReadString(text[len(text)-1])
		read += next
		if err != nil {
			p.t.Fatalf("got %q and %v, want %q", read, err, text)
		}
	}
}

func (p *process) expectStatus(want int) {
	p.t.Helper()
	rest, _ := io.ReadAll(p.stderr)
	if err := p.cmd.Wait(); p.cmd.ProcessState.ExitCode() != want {
		p.t.Fatalf("got %v and %q, want the status %d", err, rest, want)
	}
}

func (p *process) echoes() bool {
	state, err := unix.IoctlGetTermios(int(p.terminal.Fd()), unix.TCGETS)
	check(p.t, err)
	return state.Lflag&unix.ECHO != 0
}

// newSiteDir returns a directory in which roost site init has created the directory site.
func newSiteDir(t *testing.T) string {
	dir := t.TempDir()
	startRoost(t, dir, "site init site --name demo --address 127.0.0.1/8 --mac 52:54:00:aa:bb:cc").expectStatus(0)
	return dir
}

// startBlocked runs a command, and returns when it reads the file named slow. That read never ends, like the parsing of
// a huge file.
func startBlocked(t *testing.T, line string) *process {
	dir := newSiteDir(t)
	path := filepath.Join(dir, "slow")
	check(t, unix.Mkfifo(path, 0o600))
	p := startRoost(t, dir, line)
	opened := make(chan *os.File, 1)
	go func() {
		writer, _ := os.OpenFile(path, os.O_WRONLY, 0) // it blocks until the command has opened the file
		opened <- writer
	}()
	select {
	case writer := <-opened:
		t.Cleanup(func() { writer.Close() })
	case <-time.After(time.Minute):
		t.Fatal("the command has not opened the file")
	}
	return p
}

func TestSignalEndsReadFromTerminal(t *testing.T) {
	t.Parallel()
	dir := newSiteDir(t)
	for line, signal := range map[string]os.Signal{
		"site config --file -":      os.Interrupt,
		"receiver add chat slack -": syscall.SIGTERM,
	} {
		p := startRoost(t, dir, line)
		p.expect("Reading from the terminal; end the input with Ctrl-D.\n")
		check(t, p.cmd.Process.Signal(signal))
		p.expect("roost: interrupted\n")
		p.expectStatus(130)
	}
}

func TestSignalRestoresEcho(t *testing.T) {
	t.Parallel()
	p := startRoost(t, newSiteDir(t), "site passphrase site/root.key")
	p.expect("New passphrase: ")
	for deadline := time.Now().Add(time.Minute); p.echoes(); runtime.Gosched() { // that change has no event
		if time.Now().After(deadline) {
			t.Fatal("the passphrase would be shown")
		}
	}
	check(t, p.cmd.Process.Signal(os.Interrupt))
	p.expectStatus(130)
	if !p.echoes() {
		t.Error("the echo remains off")
	}
}

func TestSignalEndsBusyCommand(t *testing.T) {
	t.Parallel()
	p := startBlocked(t, "site config --file slow")
	check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	p.expect("roost: interrupted\n")
	p.expectStatus(130)
}

func TestSecondSignalEndsCleanup(t *testing.T) {
	t.Parallel()
	p := startBlocked(t, "backup export site --root-key slow")
	check(t, p.cmd.Process.Signal(os.Interrupt))
	p.expect("press Ctrl-C again to exit at once\n")
	check(t, p.cmd.Process.Signal(os.Interrupt))
	p.expectStatus(130)
}
