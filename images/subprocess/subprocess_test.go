package subprocess_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"roost/images/subprocess"
)

func TestOutput(t *testing.T) {
	out, err := subprocess.Output(exec.Command("sh", "-c", "echo result; echo warning >&2"))
	if string(out) != "result\n" || err != nil {
		t.Errorf("got %q, %v", out, err)
	}
	_, err = subprocess.Output(exec.Command("sh", "-c", "echo result; echo reason >&2; exit 3"))
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 3 ||
		err.Error() != "exit status 3: reason" {
		t.Errorf("got %v", err)
	}
}

func TestRun(t *testing.T) {
	for script, want := range map[string]string{
		"echo one":                       "<nil>",
		"exit 1":                         "exit status 1",
		"echo one; echo two >&2; exit 2": "exit status 2: one\ntwo",
	} {
		if err := subprocess.Run(exec.Command("sh", "-c", script)); fmt.Sprint(err) != want {
			t.Errorf("%s: got %v, want %q", script, err, want)
		}
	}
}

func TestChildKeepsOutputOpen(t *testing.T) {
	input, hold, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer input.Close()
	defer hold.Close() // ends the child
	command := exec.Command("sh", "-c", "cat <&3 &")
	command.ExtraFiles = []*os.File{input}
	command.WaitDelay = 10 * time.Millisecond
	if err := subprocess.Run(command); !errors.Is(err, exec.ErrWaitDelay) {
		t.Errorf("got %v", err)
	}
}
