package control

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"roost/appliance/host"
	"roost/appliance/linux"
	"roost/appliance/quorum"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// Alone makes this controller the only one of its site, after most of the site's controllers were lost for good. A
// person types the site's name first. The control plane is stopped meanwhile.
func Alone(ctx context.Context, in io.Reader, out io.Writer, log *slog.Logger) error {
	if os.Geteuid() != 0 {
		return delegateAlone(ctx, aloneSocket, in, out)
	}
	u := NewUnit("/", log)
	p, err := u.confirmAlone(in, out)
	if err != nil {
		return err
	}
	if u.Boot, err = u.machine.Boot(); err != nil {
		return err
	}
	if err := u.machine.StopUnit(ctx, UnitName); err != nil {
		return err
	}
	err = u.alone(ctx, p)
	if failure := u.machine.StartUnit(context.WithoutCancel(ctx), UnitName); err != nil || failure != nil {
		return errors.Join(err, failure)
	}
	fmt.Fprint(out, aloneDone)
	return nil
}

const aloneDone = "This controller is the only one now. Remove the lost ones with roost host forget.\n"

// confirmAlone returns the place of this controller if a person confirms that the others are lost.
func (u *Unit) confirmAlone(in io.Reader, out io.Writer) (p *place, err error) {
	u.Identity, err = trust.LoadIdentity(linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	if err != nil {
		return nil, err
	}
	if u.Identity == nil || u.Identity.Authority == nil {
		return nil, errors.New("cannot make this machine the only controller: it controls no site")
	}
	if p, err = readPlace(filepath.Join(u.root, linux.ControlDir)); err != nil {
		return nil, err
	}
	site := u.Identity.Assignment.Site
	if p == nil {
		return nil, fmt.Errorf("this is the only controller of site %s already", site)
	}
	fmt.Fprintf(out, "This makes %s the only controller of site %s, with its copy of the site's records. Changes of\n"+
		"the last moments before the others were lost may be missing.\n\n"+
		"Go on only if the other controllers are lost for good, or switched off. If they still run where this one cannot\n"+
		"reach them, there are two sites afterwards. One that is switched on again must reach this one: it then\n"+
		"discards its own copy and rejoins.\n\nType the name of the site to go on: ", u.Identity.Assignment.Name, site)
	typed, err := bufio.NewReader(io.LimitReader(in, 1<<10)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if strings.TrimSpace(typed) != site {
		return nil, fmt.Errorf("nothing was changed: %q is not the name of the site", strings.TrimSpace(typed))
	}
	return p, nil
}

func (u *Unit) alone(ctx context.Context, p *place) error {
	dir := filepath.Join(u.root, linux.ControlDir)
	config := store.Config{
		Dir: dir, Name: p.Member, Peer: p.peer(dir), Trial: u.onTrial(), Log: u.log, Unlock: unlock(u.Identity.Node),
	}
	return config.Survive(ctx, func(tx *store.Tx) error {
		tx.RaiseEpoch(host.HighestEpoch(linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir))))
		quorum.Restored(tx)
		tx.Audit(store.Actor{Name: "console"}, "make controller the only one", "host/"+u.Identity.Assignment.Host, "")
		return nil
	})
}
