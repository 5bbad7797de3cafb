package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/sleep"
)

func hostShellCommand() *cobra.Command {
	limit := cli.Duration(api.MaxShellTime)
	c := &cobra.Command{
		Use:   "shell HOST [-- COMMAND...]",
		Short: "Open a root shell on a host, for an emergency",
		Long: "Open a root shell on a host, or run one command in it. This requires the admin role, a quorum, and a " +
			"release whose recipe includes parts/shell.yaml. The input and output are recorded for roost host logs " +
			"--shell, and the host has an alarm until it boots. The processes that the shell has started end with " +
			"it. As with ssh, the words of COMMAND are joined by spaces, and roost exits with its status.",
		Example: "  roost host shell worker-0\n  roost host shell worker-0 -- ovs-vsctl show",
		Args:    cli.Between(1, math.MaxInt), ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	c.Flags().Var(&limit, "timeout", "end the shell after this time, at most 1h")
	c.RunE = func(c *cobra.Command, args []string) error {
		request := api.ShellRequest{Command: strings.Join(args[1:], " "), Seconds: int(time.Duration(limit).Seconds())}
		interactive := cli.Terminal(c) != nil && acceptsEscapes(c.OutOrStdout())
		if interactive {
			request.Terminal = os.Getenv("TERM")
			request.Size = terminalSize()
		}
		if request.Seconds == 0 {
			return cli.Usage(c, errors.New("cannot open a shell without a time limit: want 1s to 1h"))
		}
		if err := request.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		shell, err := site.Shell(c.Context(), args[0], request)
		if err != nil {
			return err
		}
		defer shell.Close()
		fmt.Fprintf(c.ErrOrStderr(), "You are root on %s for at most %s. The shell is recorded.\n",
			args[0], cli.ShortDuration(request.Limit()))
		if interactive {
			return attachTerminal(c, shell, request.Size)
		}
		return relayShell(c, shell)
	}
	return c
}

func terminalSize() api.TerminalSize {
	columns, rows, _ := term.GetSize(int(os.Stdout.Fd())) // without a size, the host chooses one
	return api.TerminalSize{Rows: uint16(rows), Columns: uint16(columns)}
}

// attachTerminal relays a shell with the terminal in raw mode. It polls the size, because Windows has no signal for it.
func attachTerminal(c *cobra.Command, shell *client.Shell, size api.TerminalSize) error {
	terminal := int(cli.Terminal(c).Fd())
	before, err := term.MakeRaw(terminal)
	if err != nil {
		return fmt.Errorf("cannot use the terminal: %w", err)
	}
	defer term.Restore(terminal, before)
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	go func() {
		for sleep.For(ctx, 250*time.Millisecond) {
			if now := terminalSize(); now != size {
				size = now
				_ = shell.Send(api.ShellInput{Size: size}) // the output shows a lost connection
			}
		}
	}()
	return relayShell(c, shell)
}

// relayShell copies the input and the output of a shell until that ends.
func relayShell(c *cobra.Command, shell *client.Shell) error {
	go func() { // it ends with the process, because a read of the standard input cannot be interrupted
		keys := keyboard{shell}
		if _, err := io.Copy(keys, c.InOrStdin()); err == nil {
			_, _ = keys.Write([]byte("\x04\x04")) // the first may only complete a line
		}
	}()
	for {
		part, err := shell.Receive()
		if err != nil {
			return err
		}
		if _, err := c.OutOrStdout().Write(part.Data); err != nil {
			return err
		}
		switch {
		case part.End == "":
		case part.Status == nil:
			return fmt.Errorf("the shell has ended: %s", part.End)
		case *part.Status != 0:
			return &cli.ExitError{Status: *part.Status}
		default:
			return nil
		}
	}
}

// keyboard types into a shell.
type keyboard struct{ shell *client.Shell }

func (k keyboard) Write(keys []byte) (int, error) {
	return len(keys), k.shell.Send(api.ShellInput{Data: keys})
}
