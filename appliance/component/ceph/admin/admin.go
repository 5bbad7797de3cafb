package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
)

// Access is the access of the active controller to Ceph, as client.admin.
type Access struct {
	Secrets   component.Secrets
	Placement *api.Placement
}

// command returns a command for a program of Ceph.
func (a Access) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	admin := cephx.UserAdmin
	if a.Placement.Accounts.IsRetired() {
		admin += cephx.RetiredSuffix
	}
	access := []string{
		"--conf=/dev/null", "--name=" + cephx.UserAdmin, "--mon-host=" + a.Placement.MonHost(), "--keyring=/dev/null",
	}
	command := exec.CommandContext(ctx, program, append(access, args...)...)
	key := cephx.KeyOf(a.Secrets[cephx.SecretSeed], admin)
	command.Env = append(os.Environ(), "CEPH_ARGS=--key="+key) // arguments are public
	return command
}

// run runs a command of the program ceph, and returns its output.
func (a Access) run(ctx context.Context, input string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var messages strings.Builder
	command := a.command(ctx, "ceph", append([]string{"--connect-timeout=30"}, args...)...)
	command.Stdin = strings.NewReader(input)
	command.Stderr = &messages
	out, err := command.Output()
	if err != nil {
		return nil, withMessages(err, &messages)
	}
	return out, nil
}

func (a Access) query(ctx context.Context, out any, args ...string) error {
	text, err := a.run(ctx, "", append(args, "--format=json")...)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}

func withMessages(err error, messages *strings.Builder) error {
	return fmt.Errorf("%w: %s", err, api.Sanitize(strings.TrimSpace(messages.String()), 200))
}
