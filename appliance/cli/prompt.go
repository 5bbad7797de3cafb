package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// Confirm asks a question on the terminal, and returns an error unless the answer is yes. yes is the value of --yes.
func Confirm(c *cobra.Command, yes bool, question string) error {
	if yes {
		return nil
	}
	if Terminal(c) == nil {
		return errors.New("cannot ask for confirmation without a terminal; nothing was changed; add --yes to proceed")
	}
	if answer := strings.ToLower(Ask(c, question+" [y/N]")); answer != "y" && answer != "yes" {
		return errors.New("canceled; nothing was changed")
	}
	return nil
}

// Ask prints a prompt, and returns the line that the user types. It returns "" if the command is interrupted.
func Ask(c *cobra.Command, prompt string) string {
	fmt.Fprint(c.ErrOrStderr(), prompt, " ")
	line, err := bufio.NewReader(&input{done: c.Context().Done(), source: RawInput(c)}).ReadString('\n')
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(c.ErrOrStderr())
		return ""
	}
	return strings.TrimSpace(line)
}

// AskSecret reads a line without showing it. The standard input must be a [Terminal].
func AskSecret(c *cobra.Command, prompt string) (string, error) {
	fd := int(Terminal(c).Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", fmt.Errorf("cannot ask for the password: %w; add --password-file", err)
	}
	defer term.Restore(fd, state) // an interruption would leave the echo off
	fmt.Fprint(c.ErrOrStderr(), prompt, " ")
	defer fmt.Fprintln(c.ErrOrStderr())
	line, err := readUntil(c.Context().Done(), func() ([]byte, error) { return term.ReadPassword(fd) })
	if errors.Is(err, context.Canceled) {
		return "", err
	}
	if len(line) == 0 {
		return "", errors.New("cannot use an empty password; nothing was changed")
	}
	return string(line), nil
}
