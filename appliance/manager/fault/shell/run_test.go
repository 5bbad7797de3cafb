package shell

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"roost/appliance/api"
)

// journal keeps entries, and fails for one that contains a text.
type journal struct {
	mu      sync.Mutex // guards text
	text    strings.Builder
	failsAt string
}

func (j *journal) Write(entry []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failsAt != "" && strings.Contains(string(entry), j.failsAt) {
		return 0, errors.New("the journal is down")
	}
	j.text.WriteString(string(entry) + "\n")
	return len(entry), nil
}

// admin is the other end of a shell.
type admin struct {
	t       *testing.T
	input   io.WriteCloser
	output  *json.Decoder
	journal *journal
	screen  strings.Builder
}

func open(t *testing.T, request api.ShellRequest, j *journal) *admin {
	input, typed := io.Pipe()
	shown, output := io.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- Run(t.Context(), input, output, j) }()
	t.Cleanup(func() {
		typed.Close()
		shown.Close()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	a := &admin{t: t, input: typed, output: json.NewDecoder(shown), journal: j}
	a.send(api.RemoteRequest{Shell: &request, Actor: "operator/ann"})
	a.next()
	return a
}

func (a *admin) send(line any) {
	if err := json.NewEncoder(a.input).Encode(line); err != nil {
		a.t.Fatal(err)
	}
}

func (a *admin) next() (part api.Output) {
	if err := a.output.Decode(&part); err != nil {
		a.t.Fatal(err)
	}
	a.screen.Write(part.Data)
	return part
}

func (a *admin) await(text string) {
	for !strings.Contains(a.screen.String(), text) {
		if part := a.next(); part.End != "" {
			a.t.Fatalf("%s, without %q in %q", part.End, text, a.screen.String())
		}
	}
}

func (a *admin) end() api.Output {
	for {
		if part := a.next(); part.End != "" {
			return part
		}
	}
}

func TestInteractiveShell(t *testing.T) {
	t.Parallel()
	a := open(t, api.ShellRequest{Terminal: "xterm", Size: api.TerminalSize{Rows: 30, Columns: 100}}, &journal{})
	for _, key := range "stty size\r" {
		a.send(api.ShellInput{Data: []byte{byte(key)}})
	}
	a.await("30 100")
	a.send(api.ShellInput{Size: api.TerminalSize{Rows: 40, Columns: 120}})
	a.send(api.ShellInput{Data: []byte("stty size; printf '\\033[1mbo\\000ld\\033[0m\\n'; exit 7\r")})
	if last := a.end(); last.Status == nil || *last.Status != 7 {
		t.Errorf("the shell ends with %+v", last)
	}
	for _, want := range []string{
		"operator/ann opens a root shell\n", "input: stty size\n", "40 120\n", "bo^@ld\n", "ended: exit status 7\n",
	} {
		if !strings.Contains(a.journal.text.String(), want) {
			t.Errorf("there is no %q in the recording %q", want, a.journal.text.String())
		}
	}
}

func TestShellEnds(t *testing.T) {
	t.Parallel()
	for want, request := range map[string]api.ShellRequest{
		"the time limit of 1s was reached":              {Command: "trap '' HUP; read", Seconds: 1},
		"its recording has reached the limit of 16 MiB": {Command: "yes " + strings.Repeat("y", 1000)},
		"exit status 137":                               {Command: "kill -9 $$"},
		"exit status 0":                                 {Command: "trap '' HUP; cat <&1 &"},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			a := open(t, request, &journal{})
			if last := a.end(); last.End != want || !strings.HasSuffix(a.journal.text.String(), want+"\n") {
				t.Errorf("the shell ends with %q", last.End)
			}
		})
	}
}

func TestLostConnectionEndsShell(t *testing.T) {
	t.Parallel()
	a := open(t, api.ShellRequest{Command: "echo ready; read"}, &journal{})
	a.await("ready")
	a.input.Close()
	if last := a.end(); last.End != errDisconnected.Error() {
		t.Errorf("the shell ends with %q", last.End)
	}
}

func TestUnrecordedInputIsNotRun(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "ran")
	a := open(t, api.ShellRequest{}, &journal{failsAt: "touch"})
	a.send(api.ShellInput{Data: []byte("touch " + file + "\r")})
	last := a.end()
	if _, err := os.Stat(file); err == nil || !strings.Contains(last.End, "it cannot be recorded") {
		t.Errorf("the shell ends with %q, and its file has %v", last.End, err)
	}
}
