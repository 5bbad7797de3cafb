package command

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// confirm asks a question on the terminal, and returns an error unless the answer is yes. yes is the value of --yes.
func confirm(c *cobra.Command, yes bool, question string) error {
	if yes {
		return nil
	}
	if terminal(c) == nil {
		return errors.New("cannot ask for confirmation without a terminal; nothing was changed; add --yes to proceed")
	}
	if answer := strings.ToLower(ask(c, question+" [y/N]")); answer != "y" && answer != "yes" {
		return errors.New("canceled; nothing was changed")
	}
	return nil
}

// ask prints a prompt, and returns the line that the user types. It returns "" if the command is interrupted.
func ask(c *cobra.Command, prompt string) string {
	fmt.Fprint(c.ErrOrStderr(), prompt, " ")
	answers := make(chan string, 1)
	go func() { // a read from a terminal cannot be canceled, so it ends with the process
		line, _ := bufio.NewReader(c.InOrStdin()).ReadString('\n')
		answers <- strings.TrimSpace(line)
	}()
	select {
	case answer := <-answers:
		return answer
	case <-c.Context().Done():
		return ""
	}
}

// terminal returns the standard input if it is a terminal, or nil.
func terminal(c *cobra.Command) *os.File {
	if in, ok := c.InOrStdin().(*os.File); ok && term.IsTerminal(int(in.Fd())) {
		return in
	}
	return nil
}
