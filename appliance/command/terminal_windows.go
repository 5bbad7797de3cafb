package command

import (
	"cmp"
	"context"
	"io"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
)

const defaultEditor = "notepad"

// editorCommand runs the editor with cmd.exe, because it may have arguments or be a batch file.
func editorCommand(ctx context.Context, editor, path string) *exec.Cmd {
	if _, err := os.Stat(editor); err == nil { // such as C:\Program Files\Vim\vim.exe
		editor = `"` + editor + `"`
	}
	c := exec.CommandContext(ctx, cmp.Or(os.Getenv("ComSpec"), "cmd.exe"))
	c.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /d /s /c "` + editor + ` "` + path + `""`}
	c.Env = append(os.Environ(), "NoDefaultCurrentDirectoryInExePath=1")
	return c
}

// acceptsEscapes enables escape sequences if w is a console, and reports whether it has succeeded.
func acceptsEscapes(w io.Writer) bool {
	var mode uint32
	f, ok := w.(*os.File)
	return ok && windows.GetConsoleMode(windows.Handle(f.Fd()), &mode) == nil &&
		windows.SetConsoleMode(windows.Handle(f.Fd()), mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
