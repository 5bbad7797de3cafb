package boot

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"roost/appliance/lab"
)

// block returns the lines of the first code block in a language below a heading of the manual, with the addresses of
// the lab.
func (s *site) block(page, heading, language string) []string {
	s.T.Helper()
	text, err := os.ReadFile(filepath.Join(s.Fixture.Source, "docs", page))
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	_, section, found := strings.Cut(section, "```"+language+"\n")
	if !found {
		s.T.Fatalf("%s has no block of %s below %q: %v", page, language, heading, err)
	}
	section, _, _ = strings.Cut(section, "\n```")
	return strings.Split(strings.ReplaceAll(section, "192.0.2.", "10.77.0."), "\n")
}

// typeIn runs command lines on a terminal, types the answers, and returns the output of the last line.
func (s *site) typeIn(ctx context.Context, answers string, lines ...string) (string, error) {
	var out bytes.Buffer
	for _, line := range lines {
		fmt.Fprintln(s.Out, "      $", line)
		out.Reset()
		cmd := exec.CommandContext(ctx, "script", "--quiet", "--return", "--command", line, "/dev/null")
		cmd.Env = append(s.Command(ctx).Env, "PATH="+s.Fixture.Dir+":"+os.Getenv("PATH"))
		cmd.Stdin = strings.NewReader(answers)
		cmd.Stdout = io.MultiWriter(&out, s.Output())
		if err := s.Run(cmd); err != nil {
			return out.String(), fmt.Errorf("%s: %w: %s", line, err, &out)
		}
	}
	return out.String(), nil
}

// screen follows what a machine prints.
type screen struct {
	*lab.Machine
	site *site
	seen int // bytes of its console's log
}

// boot adds a machine of the scenario's kind, and powers it on. before may be nil.
func (s *site) boot(ctx context.Context, l *lab.Lab, spec lab.Spec, before func(*lab.Machine) error) (*screen, error) {
	spec.Medium = s.Path(spec.Medium)
	if !s.Virtual {
		spec = lab.Spec{Name: spec.Name, Kind: lab.Container, Medium: spec.Medium}
	}
	m, err := l.Add(spec)
	if err == nil && before != nil {
		err = before(m)
	}
	if err != nil {
		return nil, err
	}
	return &screen{Machine: m, site: s}, m.PowerOn(ctx)
}

// await returns the last group of the next match of a pattern.
func (m *screen) await(ctx context.Context, pattern string) (found string, err error) {
	err = m.site.Eventually(ctx, func() error {
		log, _ := os.ReadFile(m.ConsoleLog())
		log = log[min(m.seen, len(log)):]
		at := regexp.MustCompile(pattern).FindSubmatchIndex(log)
		if at == nil {
			return fmt.Errorf("%s has not printed %q; its console ends with\n%s", m.Name, pattern,
				log[max(0, len(log)-1500):])
		}
		found = string(log[at[len(at)-2]:at[len(at)-1]])
		m.seen += at[1]
		fmt.Fprintf(m.site.Out, "      %s: %s\n", m.Name, bytes.TrimSpace(log[at[0]:at[1]]))
		return nil
	})
	return found, err
}

// shows waits for patterns, in order.
func (m *screen) shows(ctx context.Context, patterns ...string) error {
	for _, pattern := range patterns {
		if _, err := m.await(ctx, pattern); err != nil {
			return err
		}
	}
	return nil
}

// cutPower returns when the machine is on again. Only what it prints from then on counts.
func (m *screen) cutPower(ctx context.Context) error {
	if err := m.PowerOff(); err != nil {
		return err
	}
	log, _ := os.ReadFile(m.ConsoleLog())
	m.seen = len(log)
	return m.PowerOn(ctx)
}

const fingerprintLine = `Fingerprint +([a-z ]+)\r`
