package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/lab"
)

// Command prepares roost with the site's context.
func (s *Site) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.Fixture.Roost(), args...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+s.Path("config"), "ROOST_SITE="+SiteName)
	return cmd
}

// Roost runs the roost command and shows what it prints. Its output counts as progress.
func (s *Site) Roost(ctx context.Context, args ...string) error {
	cmd := s.Command(ctx, args...)
	var stderr bytes.Buffer
	cmd.Stdout = progressWriter{s}
	cmd.Stderr = io.MultiWriter(&stderr, progressWriter{s})
	fmt.Fprintf(s.Out, "      $ roost %s\n", strings.Join(args, " "))
	if slices.Contains(args, "--wait") { // the command is silent while a host writes its slot
		defer s.followHosts(ctx)()
	}
	if err := s.Run(cmd); err != nil {
		return fmt.Errorf("roost %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return nil
}

// clock is the elapsed time with which roost begins a line of progress.
var clock = regexp.MustCompile(`(?m)^ *[0-9:]+ `)

// Output returns a writer that shows the output of a program, and counts it as progress.
func (s *Site) Output() io.Writer { return progressWriter{s} }

// progressWriter shows the output of roost, and counts it as progress.
type progressWriter struct{ site *Site }

func (w progressWriter) Write(b []byte) (int, error) {
	w.site.Progress(string(clock.ReplaceAll(b, nil)))
	return w.site.Out.Write(b)
}

// Run runs a program of this computer inside the lab's network, once there is a lab.
func (s *Site) Run(cmd *exec.Cmd) error {
	defer s.Progress(strings.Join(cmd.Args, " "))
	if s.Lab == nil {
		return cmd.Run()
	}
	if err := s.Lab.Start(cmd); err != nil {
		return err
	}
	return cmd.Wait()
}

// Tool runs a program of this computer.
func Tool(ctx context.Context, name string, args ...string) error {
	if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// Query runs a listing verb and decodes its JSON.
func (s *Site) Query(ctx context.Context, into any, args ...string) error {
	cmd := s.Command(ctx, append(args, "-o", "json")...)
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := s.Run(cmd); err != nil {
		return fmt.Errorf("roost %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(errs.String()))
	}
	return json.Unmarshal(out.Bytes(), into)
}

// Refused checks that a command fails with each of these texts.
func (s *Site) Refused(ctx context.Context, says []string, args ...string) error {
	err := s.Roost(ctx, args...)
	if err == nil {
		return fmt.Errorf("roost %s was not refused", strings.Join(args, " "))
	}
	for _, want := range says {
		if !strings.Contains(err.Error(), want) {
			return fmt.Errorf("%w\nwant %q in it", err, want)
		}
	}
	fmt.Fprintf(s.Out, "      refused: %v\n", err)
	return nil
}

// Exec runs a shell script as root in a machine, and returns its output. A VM needs [Site.AllowLogin].
func (s *Site) Exec(ctx context.Context, m *lab.Machine, script string) (string, error) {
	run := s.execInVM
	if m.Kind == lab.Container {
		run = execInContainer
	}
	var errs bytes.Buffer
	out, err := run(ctx, m, script, &errs)
	s.Progress(script)
	if err != nil {
		return "", fmt.Errorf("in %s: %s: %w: %s", m.Name, script, err, strings.TrimSpace(errs.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

func execInContainer(ctx context.Context, m *lab.Machine, script string, stderr io.Writer) ([]byte, error) {
	cmd, err := m.Command(ctx, "sh", "-ec", script)
	if err != nil {
		return nil, err
	}
	cmd.Stderr = stderr
	return cmd.Output()
}

// Script is [Site.Exec] without the output.
func (s *Site) Script(ctx context.Context, m *lab.Machine, script string) error {
	_, err := s.Exec(ctx, m, script)
	return err
}

// Number runs a shell command in the one host, and reads the number that it prints.
func (s *Site) Number(ctx context.Context, script string) (int, error) {
	out, err := s.Exec(ctx, s.Controller, script)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(out)
}

// Client runs a shell script on this computer, in the lab's network: the stock clients are here. What it prints is
// returned.
func (s *Site) Client(ctx context.Context, script string) (string, error) {
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = s.Path("access")
	var out, errs strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &errs
	cmd.WaitDelay = time.Second // a child of the shell may hold the output open
	if err := s.Run(cmd); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return "", fmt.Errorf("%s: %w: %s%s", script, err, out.String(), errs.String())
	}
	return strings.TrimSpace(out.String()), nil
}

// Dial connects from inside the lab's network.
func (s *Site) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = s.Lab.Do(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Upload writes a file to [ClientDir].
func (s *Site) Upload(ctx context.Context, name, text string) error {
	cmd, err := s.Controller.Command(ctx, "sh", "-ec", "umask 077; mkdir -p "+ClientDir+"; cat >"+ClientDir+"/"+name)
	if err != nil {
		return err
	}
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot give %s: %w: %s", name, err, out)
	}
	return nil
}

// ClientDir is where the one host, a container, keeps the credentials of the stock clients until it is powered off.
const ClientDir = "/run/judge"

// Stock prepares a program of the first controller's release, such as ceph or kubectl, to run on this computer. Its
// root is the release's, and its working directory is the directory access.
func (s *Site) Stock(ctx context.Context, args ...string) (*exec.Cmd, error) {
	tree, err := s.releaseTree(ctx)
	if err != nil {
		return nil, err
	}
	const enter = `root=$1 access=$2; shift 2
		mount --bind /dev "$root/dev"; mount --bind /proc "$root/proc"; mount --bind "$access" "$root/tmp"
		exec unshare --root "$root" --wd /tmp "$@"`
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "sh", "-ec", enter, "sh", tree, s.Path("access"))
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin", "HOME=/tmp", "KUBECONFIG=/tmp/kubeconfig", "CEPH_CONF=/tmp/ceph.conf",
		"CEPH_ARGS=--keyring /tmp/ceph.client.admin.keyring"}
	return cmd, nil
}
