package client

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// RequestTimeout limits a command that waits as long as its daemon is unreachable.
const RequestTimeout = 20 * time.Second

// Executor runs a program, and returns its output.
type Executor interface {
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
}

// Identity is a user of Ceph with the path of its keyring. Its zero value is client.admin with its usual keyring.
type Identity struct {
	User    string
	Keyring string
}

// Client runs the program ceph, by default as client.admin.
type Client struct {
	Machine   Executor
	Bootstrap Identity // client.bootstrap-osd, whose key every host with daemons has

	identity Identity
}

// As returns a client that authenticates as another user.
func (c *Client) As(id Identity) *Client {
	other := *c
	other.identity = id
	return &other
}

// AsBootstrap returns a client that authenticates as client.bootstrap-osd.
func (c *Client) AsBootstrap() *Client { return c.As(c.Bootstrap) }

// Do runs a command. One that changes where data is stored belongs to [Cache.Change].
func (c *Client) Do(ctx context.Context, command Command) error {
	_, err := c.run(ctx, nil, command...)
	return err
}

// run runs ceph. It waits for the monitors longer than their election takes.
func (c *Client) run(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	args = Command(args).As(c.identity)
	program := "ceph"
	all := append([]string{"--connect-timeout", "15"}, args...)
	if isFrequent(args) {
		program = "python3"
		all = append([]string{"-I", "-"}, all...)
		input = []byte(queryScript)
	}
	out, err := c.Machine.Run(ctx, input, program, all...)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) { // the program was killed
		err = errors.New("no response in time; this host may be overloaded, or the monitors may have no quorum")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot run ceph %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

// query runs a command and decodes its JSON.
func (c *Client) query(ctx context.Context, into any, args ...string) error {
	out, err := c.run(ctx, nil, append(args, "--format", "json")...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(out, into); err != nil {
		return fmt.Errorf("cannot read the output of ceph %s: %w", Command(args).As(c.identity), err)
	}
	return nil
}

// IsBusy reports whether Ceph has refused a command because of the cluster's state.
func IsBusy(err error) bool { return err != nil && strings.Contains(err.Error(), "Error EBUSY") }

//go:embed query.py
var queryScript string

// isFrequent reports whether the arguments of ceph are those of a command that queryScript runs instead.
func isFrequent(args []string) bool {
	if len(args) > 4 && args[0] == "--name" && args[2] == "--keyring" {
		args = args[4:]
	}
	command, isJSON := strings.CutSuffix(strings.Join(args, " "), " --format json")
	polled := []string{"status", "osd dump", "osd crush dump", "config dump", "mgr dump", "mon dump", "df"}
	isPolled := slices.Contains(polled, command) || strings.HasPrefix(command, "config-key dump ")
	return isJSON && isPolled || strings.HasPrefix(command, "osd pool set ") && len(args) == 6
}
