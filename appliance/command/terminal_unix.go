//go:build unix

package command

import (
	"context"
	"io"
	"os"
	"os/exec"

	"golang.org/x/term"
)

const defaultEditor = "vi"

// editorCommand returns the command that edits a file. The editor may have arguments.
func editorCommand(ctx context.Context, editor, path string) *exec.Cmd {
	return exec.CommandContext(ctx, "sh", "-c", editor+` "$1"`, "sh", path)
}

// acceptsEscapes reports whether w is a terminal that interprets escape sequences.
func acceptsEscapes(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
