package ups

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// maxResponses limits what a server may send in one connection, in bytes.
const maxResponses = 1 << 20

// conn is a connection to a NUT server (RFC 9271).
type conn struct {
	w     io.Writer
	lines *bufio.Scanner
	ups   string // name of the UPS
}

// refusal is an error that the server has sent, such as DATA-STALE.
type refusal string

func (r refusal) Error() string { return "the NUT server responds with " + string(r) }

func newConn(r io.Reader, w io.Writer, ups string) *conn {
	return &conn{w: w, lines: bufio.NewScanner(io.LimitReader(r, maxResponses)), ups: ups}
}

// connect calls use with a new connection, which ends with ctx.
func connect(ctx context.Context, dialer *net.Dialer, address, ups string, use func(*conn) error) error {
	socket, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer socket.Close()
	stop := context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Now()) })
	defer stop()
	return use(newConn(socket, socket, ups))
}

// ask sends a command, and returns the first line of the response.
func (c *conn) ask(command string) ([]string, error) {
	if _, err := io.WriteString(c.w, command+"\n"); err != nil {
		return nil, err
	}
	return c.receive()
}

// receive returns the words of the next line; there is at least one.
func (c *conn) receive() ([]string, error) {
	if !c.lines.Scan() {
		if err := c.lines.Err(); err != nil {
			return nil, err
		}
		return nil, errors.New("the NUT server has closed the connection")
	}
	words := split(c.lines.Text())
	switch {
	case len(words) == 0:
		return nil, errors.New("the NUT server has sent an empty line")
	case words[0] == "ERR":
		return nil, refusal(api.Sanitize(strings.Join(words[1:], " "), maxText))
	}
	return words, nil
}

// list returns the variables (VAR) or the commands (CMD) of the UPS, by name.
func (c *conn) list(kind string) (map[string]string, error) {
	words, err := c.ask("LIST " + kind + " " + c.ups)
	if err != nil {
		return nil, err
	}
	if words[0] != "BEGIN" {
		return nil, errors.New("the server does not speak the protocol of NUT")
	}
	items := map[string]string{}
	for {
		words, err := c.receive()
		switch {
		case err != nil:
			return nil, err
		case words[0] == "END":
			return items, nil
		case words[0] == kind && len(words) >= 3:
			items[words[2]] = strings.Join(words[3:], " ")
		}
	}
}

// logIn names the user. The server checks the password only with a command that needs it.
func (c *conn) logIn(username, password string) error {
	if _, err := c.ask("USERNAME " + quote(username)); err != nil {
		return err
	}
	if _, err := c.ask("PASSWORD " + quote(password)); err != nil {
		return err
	}
	_, err := c.ask("SET TRACKING ON")
	return err
}

// execute sends a command for the driver, and waits for its result. The server's own OK only means that it has passed
// the command on.
func (c *conn) execute(ctx context.Context, command string) error {
	words, err := c.ask(command)
	if err != nil {
		return err
	}
	if len(words) != 3 || words[1] != "TRACKING" {
		return errors.New("the NUT server does not track the command")
	}
	query := "GET TRACKING " + quote(words[2])
	for sleep.For(ctx, 100*time.Millisecond) {
		switch words, err := c.ask(query); {
		case err != nil:
			return err
		case slices.Equal(words, []string{"SUCCESS"}):
			return nil
		}
	}
	return fmt.Errorf("the driver has not confirmed the command: %w", ctx.Err())
}

// split returns the words of a line. Double quotes group words, and a backslash escapes the next character.
func split(line string) (words []string) {
	var word []byte
	var started, quoted, escaped bool
	for _, b := range []byte(line) {
		switch {
		case escaped:
			word = append(word, b)
			escaped = false
		case b == ' ' && !quoted:
			if started {
				words = append(words, string(word))
			}
			word = nil
			started = false
			continue
		case b == '\\':
			escaped = true
		case b == '"':
			quoted = !quoted
		default:
			word = append(word, b)
		}
		started = true
	}
	if started {
		words = append(words, string(word))
	}
	return words
}

// quote returns a text without line breaks as one word of the protocol, or of NUT's configuration files.
func quote(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, `#`, `\#`).Replace(text) + `"`
}
