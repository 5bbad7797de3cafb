package shell

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
)

// Files relative to the root. Both are in memory, and disappear when the host boots.
const (
	socketFile = "run/roost/shell"
	openedFile = "run/roost/shell-opened" // the text of the alarm
)

// Agent connects requests to the shell's unit, and reports the alarm. All fields are required.
type Agent struct {
	Root      string // root directory; / except in tests
	Host      string // host ID
	Name      string // host name
	Reconcile func(source string, conditions []api.Condition)
}

// Report reports the alarm if a shell was opened during this boot. The daemon calls it when it starts.
func (a *Agent) Report() {
	var conditions []api.Condition
	if text, err := os.ReadFile(filepath.Join(a.Root, openedFile)); err == nil {
		fill := map[string]string{"HOST": a.Name}
		conditions = append(conditions, fault.NewCondition("root-shell-opened", "host/"+a.Host, fill, string(text)))
	}
	a.Reconcile("shell", conditions)
}

// Serve opens a shell, and copies its input and output until it ends. It returns an error only if it has written
// nothing.
func (a *Agent) Serve(ctx context.Context, request *api.RemoteRequest, input io.Reader, output io.Writer) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(a.Root, socketFile))
	if errors.Is(err, fs.ErrNotExist) {
		return &api.Problem{
			Kind: api.Conflict, Detail: "its release has no root shell",
			Hint: "use roost host disk-usage, ping, capture and logs, or update it to a release whose recipe " +
				"includes parts/shell.yaml",
		}
	} else if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	text := fmt.Sprintf("%s opened a root shell at %s", request.Actor, time.Now().UTC().Format("2006-01-02 15:04 MST"))
	if err := os.WriteFile(filepath.Join(a.Root, openedFile), []byte(text), 0o600); err != nil {
		return fmt.Errorf("cannot raise the alarm: %w", err)
	}
	a.Report()
	if err := json.NewEncoder(conn).Encode(request); err != nil {
		return err
	}
	go io.Copy(conn, input) // it ends with the input, which the caller closes
	io.Copy(output, conn)   // the controller detects an incomplete output
	return nil
}
