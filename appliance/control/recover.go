package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"roost/appliance/control/member"
	"roost/appliance/linux"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// Alone implements roostd control alone. It makes this controller the only one of its site after a permanent loss of
// quorum. The operator must confirm by typing the site's name. The control plane is stopped during the recovery.
func Alone(ctx context.Context, in io.Reader, out io.Writer, log *slog.Logger) error {
	if os.Geteuid() != 0 {
		return delegateAlone(ctx, aloneSocket, in, out)
	}
	u := NewUnit("/", log)
	id, err := trust.LoadIdentity(linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	if err != nil {
		return err
	}
	u.Identity = id
	node := u.node()
	membership, err := node.ConfirmNewCluster(in, out)
	if err != nil {
		return err
	}
	u.Boot, err = u.machine.Boot()
	if err != nil {
		return err
	}
	if err := u.machine.StopUnit(ctx, UnitName); err != nil {
		return err
	}
	err = node.ForceNewCluster(ctx, membership, member.Recovery{By: store.Actor{Name: "console"}}, unlock(id.Node))
	if failure := u.machine.StartUnit(context.WithoutCancel(ctx), UnitName); err != nil || failure != nil {
		return errors.Join(err, failure)
	}
	fmt.Fprintln(out, "This controller is the only one now. Remove the lost ones with roost host forget.")
	confirmAlone(out)
	return nil
}
