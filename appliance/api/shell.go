package api

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

// MaxShellTime is the longest time for which a root shell is open.
const MaxShellTime = time.Hour

// ShellRequest opens a root shell on a host.
type ShellRequest struct {
	Command  string       `json:"command,omitempty"`  // command for bash, at most 4096 bytes; the default is a prompt
	Terminal string       `json:"terminal,omitempty"` // value of TERM; the default is dumb
	Size     TerminalSize `json:"size,omitzero"`      // initial size of the terminal
	Seconds  int          `json:"seconds,omitempty"`  // time limit; the default and the maximum are 3600
}

// TerminalSize is the size of a terminal in characters.
type TerminalSize struct {
	Rows    uint16 `json:"rows"`    // height
	Columns uint16 `json:"columns"` // width
}

// ShellInput is one line of the request body of a root shell.
type ShellInput struct {
	Open *ShellRequest `json:"open,omitempty"` // the shell to open; set in the first line, and only there
	Data []byte        `json:"data,omitempty"` // keystrokes
	Size TerminalSize  `json:"size,omitzero"`  // new size of the terminal
}

var terminalName = regexp.MustCompile(`^[\w.+-]{0,64}$`)

// Validate checks the request independently of the host.
func (r *ShellRequest) Validate() error {
	switch {
	case r.Seconds < 0 || r.Seconds > int(MaxShellTime.Seconds()):
		return Invalid.Errorf("cannot open a shell for %d seconds: the limit is one hour", r.Seconds)
	case len(r.Command) > 4096 || strings.ContainsRune(r.Command, 0):
		return Invalid.Errorf("cannot run the command: want at most 4096 bytes of text")
	case !terminalName.MatchString(r.Terminal):
		return Invalid.Errorf("cannot use the terminal %.80q: set TERM to a name such as xterm", r.Terminal)
	}
	return nil
}

// Limit returns the time for which the shell may be open.
func (r *ShellRequest) Limit() time.Duration {
	return cmp.Or(time.Duration(r.Seconds)*time.Second, MaxShellTime)
}
