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
	in := terminal(c)
	if in == nil {
		return errors.New("cannot ask for confirmation without a terminal; nothing was changed; add --yes to proceed")
	}
	fmt.Fprintf(c.ErrOrStderr(), "%s [y/N] ", question)
	answers := make(chan string, 1)
	go func() { // a read from a terminal cannot be canceled, so it ends with the process
		line, _ := bufio.NewReader(in).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-c.Context().Done():
	}
	return errors.New("canceled; nothing was changed")
}

// terminal returns the standard input if it is a terminal, or nil.
func terminal(c *cobra.Command) *os.File {
	if in, ok := c.InOrStdin().(*os.File); ok && term.IsTerminal(int(in.Fd())) {
		return in
	}
	return nil
}
