package admin

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/images/subprocess"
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
	command := a.command(ctx, "ceph", append([]string{"--connect-timeout=30"}, args...)...)
	command.Stdin = strings.NewReader(input)
	out, err := subprocess.Output(command)
	if err != nil {
		return nil, sanitize(err)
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

// sanitize makes the messages of a failed program fit for a status.
func sanitize(err error) error {
	if failure, ok := errors.AsType[*subprocess.Error](err); ok {
		failure.Messages = api.Sanitize(failure.Messages, 200)
	}
	return err
}
