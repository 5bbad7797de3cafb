package site

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/creack/pty"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// diagnosisSteps examine the worker through the site's API, with the real units and their sandboxes.
func (s *site) diagnosisSteps() {
	s.T.Helper()
	s.Step("ping and connect from a host", s.pingFromHost)
	s.Step("capture a host's packets", s.capturePings)
	s.Step("a host whose disk is full can be diagnosed and repaired", s.repairFullDisk)
	s.Step("an admin works in a root shell, which is recorded and raises an alarm", s.useShell)
	s.Step("a shell ends with its time limit, and so do its processes", s.outstayShell)
	s.Step("a restart ends the shell's alarm, and keeps its recording", s.restartAfterShell)
}

// prints runs roost, and checks that its output has each text.
func (s *site) prints(ctx context.Context, args []string, want ...string) (string, error) {
	var out strings.Builder
	command := s.Command(ctx, args...)
	command.Stdout = io.MultiWriter(&out, s.Output())
	command.Stderr = command.Stdout
	err := s.Run(command)
	isMissing := func(text string) bool { return !strings.Contains(out.String(), text) }
	if err != nil || slices.ContainsFunc(want, isMissing) {
		return "", errors.Join(err, fmt.Errorf("roost %q prints %q, want %q in it", args, out.String(), want))
	}
	return out.String(), nil
}

func (s *site) pingFromHost(ctx context.Context) error {
	var listener net.Listener
	err := s.Lab.Do(func() (err error) {
		listener, err = net.Listen("tcp", lab.Gateway+":0")
		return err
	})
	if err != nil {
		return err
	}
	defer listener.Close()
	ping := func(args ...string) []string { return append([]string{"host", "ping", "worker-0"}, args...) }
	began := time.Now()
	_, err = s.prints(ctx, ping(listener.Addr().String(), "--mtu", "1500"), "on eth0", "4 of 4", "connected")
	if err != nil {
		return err
	}
	s.Figure("roost host ping, with a connection", e2e.Since(began))
	if _, err := s.prints(ctx, ping("worker-0.local:22"), "lookup  ok", "an address of this host"); err != nil {
		return err
	}
	listener.Close()
	for _, args := range [][]string{{listener.Addr().String()}, {lab.Gateway, "--mtu", "9000"}, {"nas.invalid"}} {
		if err := s.Refused(ctx, []string{"cannot reach"}, ping(args...)...); err != nil {
			return err
		}
	}
	return s.Refused(ctx, []string{"loopback"}, ping("localhost:22")...)
}

// capturePings captures the pings that the worker sends, and checks the user of tcpdump meanwhile.
func (s *site) capturePings(ctx context.Context) error {
	command := s.Command(ctx, "host", "capture", "worker-0", "--packets", "4", "icmp", "and", "host", lab.Gateway)
	var packets strings.Builder
	command.Stdout = io.MultiWriter(&packets, s.Output())
	messages, err := command.StderrPipe()
	if err != nil {
		return err
	}
	if err := s.Lab.Start(command); err != nil {
		return err
	}
	first, _ := bufio.NewReader(messages).ReadString('\n')
	if !strings.HasPrefix(first, "Capturing") {
		return errors.Join(errors.New(first), command.Wait())
	}
	user, userErr := s.Exec(ctx, s.Worker, `for p in /proc/[0-9]*; do
		[ "$(cat $p/comm 2>/dev/null)" != tcpdump ] || { awk '/^Uid/ {print $2}' $p/status; ls $p/root/var; }; done`)
	pingErr := s.Roost(ctx, "host", "ping", "worker-0", lab.Gateway)
	if err := errors.Join(userErr, pingErr, command.Wait()); err != nil {
		return err
	}
	if strings.Count(packets.String(), "ICMP echo") != 4 || user != "65534" {
		return fmt.Errorf("tcpdump has the user and files %q, and prints %q", user, packets.String())
	}
	return s.Refused(ctx, []string{"pcap-filter(7)"}, "host", "capture", "worker-0", "port", "port")
}

const shellSecret = "42-for-admins-only"

// useShell types into roost host shell in a terminal.
func (s *site) useShell(ctx context.Context) error {
	terminal, inner, err := pty.Open()
	if err != nil {
		return err
	}
	defer terminal.Close()
	command := s.Command(ctx, "host", "shell", "worker-0")
	command.Stdin = inner
	command.Stdout = inner
	command.Stderr = inner
	sizeErr := pty.Setsize(terminal, &pty.Winsize{Rows: 31, Cols: 101})
	if err := errors.Join(sizeErr, s.Lab.Start(command), inner.Close()); err != nil {
		return err
	}
	for _, step := range [][2]string{
		{"", "root@worker-0"},
		{"stty size; touch /var/lib/roost/by-root; echo $((6*7))-for-admins-only; cat\r", shellSecret},
		{"\x03", "root@worker-0"},
		{"stty size\r", "31 101"},
		{"exit\r", "logout"},
	} {
		if err := typeAndAwait(terminal, step[0], step[1]); err != nil {
			return err
		}
	}
	if err := command.Wait(); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, hasShellAlarm); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Worker, "rm /var/lib/roost/by-root; ! journalctl | grep for-admins-only"); err != nil {
		return err
	}
	return s.checkRecording(ctx, "opens a root shell", "input: stty size", shellSecret, "exit status 0")
}

func typeAndAwait(terminal *os.File, keys, want string) error {
	if _, err := io.WriteString(terminal, keys); err != nil {
		return err
	}
	var screen []byte
	for buffer := make([]byte, 4096); !strings.Contains(string(screen), want); {
		n, err := terminal.Read(buffer)
		if err != nil {
			return fmt.Errorf("after %q, the terminal shows %q, want %q: %w", keys, screen, want, err)
		}
		screen = append(screen, buffer[:n]...)
	}
	return nil
}

func hasShellAlarm(alarms []api.Alarm) bool { return e2e.HasAlarm(alarms, "root-shell-opened") }

// checkRecording waits for journald, which stores entries after it has accepted them.
func (s *site) checkRecording(ctx context.Context, want ...string) error {
	return s.Poll(ctx, time.Second, func() error {
		_, err := s.prints(ctx, []string{"host", "logs", "worker-0", "--shell"}, want...)
		return err
	})
}

func (s *site) outstayShell(ctx context.Context) error {
	const command = "setsid -f sleep 7777; echo $((6*7)); sleep 600"
	err := s.Refused(ctx, []string{"the time limit of 3s was reached"},
		"host", "shell", "worker-0", "--timeout", "3s", "--", command)
	if err != nil {
		return err
	}
	return s.Poll(ctx, time.Second, func() error {
		return s.Script(ctx, s.Worker, `! grep -qas 'sleep.777[7]' /proc/[0-9]*/cmdline`)
	})
}

// repairFullDisk leaves no byte free on the worker, finds the cause, and removes it in a shell.
func (s *site) repairFullDisk(ctx context.Context) error {
	fill := fmt.Sprintf("mkdir /var/lib/till; head -c %d /dev/zero 2>&1 >/var/lib/till/log | grep -q 'No space'", stateSize)
	if err := s.Script(ctx, s.Worker, fill); err != nil {
		return err
	}
	began := time.Now()
	if _, err := s.prints(ctx, []string{"host", "disk-usage", "worker-0"}, "/var/lib/till/log", "journal"); err != nil {
		return err
	}
	s.Figure("roost host disk-usage on a full disk", e2e.Since(began))
	if _, err := s.prints(ctx, []string{"host", "capture", "worker-0", "--duration", "1s"}, "captured"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "shell", "worker-0", "--", "rm -r /var/lib/till"); err != nil {
		return err
	}
	return s.checkRecording(ctx, "rm -r /var/lib/till")
}

func (s *site) restartAfterShell(ctx context.Context) error {
	if err := s.Roost(ctx, "host", "restart", "worker-0", "--wait"); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, func(alarms []api.Alarm) bool { return !hasShellAlarm(alarms) }); err != nil {
		return err
	}
	return s.checkRecording(ctx, shellSecret)
}

func (s *site) refuseShell(ctx context.Context) error {
	return s.Refused(ctx, []string{"its release has no root shell"}, "host", "shell", "worker-0", "--", "true")
}
