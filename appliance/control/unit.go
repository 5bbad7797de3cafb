package control

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/config"
	"roost/appliance/control/member"
	"roost/appliance/host"
	"roost/appliance/linux"
	"roost/appliance/service/proxy"
	"roost/appliance/service/vip"
	"roost/appliance/software"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// Unit is the control plane of a site on this machine, a program of its own beside the daemon: what ends it, a full or
// damaged disk or a fault of the store's engine, does not end the host. The two speak as any host and its controller
// do. What else one has to know of the other lies in files that only their owner writes.
type Unit struct {
	Identity *trust.Identity
	Boot     *linux.Boot

	root     string // / on a machine
	machine  linux.Machine
	state    linux.ReadOnly // of the daemon
	keys     []*ecdsa.PublicKey
	watchdog *linux.Watchdog
	hung     bool // as alive saw it last
	status   *status
	room     *room
	log      *slog.Logger
}

// NewUnit returns the control plane of the machine below root.
func NewUnit(root string, log *slog.Logger) *Unit {
	return &Unit{
		root:     root,
		machine:  linux.Machine{Root: root},
		state:    linux.ReadOnly(filepath.Join(root, linux.StateDir)),
		watchdog: linux.NewWatchdog(time.Now, log),
		status:   &status{root: root},
		room:     newRoom(filepath.Join(root, linux.ControlDir), log),
		log:      log,
	}
}

// node returns this host as a member of the site's cluster.
func (u *Unit) node() *member.Node {
	n := member.NewNode(u.root, u.Identity, u.log)
	n.Trial, n.Report = u.onTrial, func(err error) { u.status.tell(u.log, err) }
	return n
}

// Run runs the control plane of this machine's site until ctx ends. A machine that controls no site has none.
func Run(ctx context.Context, log *slog.Logger) error {
	u := NewUnit("/", log)
	err := u.run(ctx)
	if err != nil && ctx.Err() == nil {
		u.status.tell(log, err)
	}
	return err
}

func (u *Unit) run(ctx context.Context) (err error) {
	u.Identity, err = trust.LoadIdentity(linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	if err != nil {
		return err
	}
	serve := u.serve
	if u.Identity != nil && u.node().IsWitness() {
		serve = u.witness
	} else if u.Identity == nil || u.Identity.Authority == nil {
		return u.machine.Notify(true, "this machine controls no site")
	}
	if u.Boot, err = u.machine.Boot(); err != nil {
		return err
	}
	if u.keys, err = linux.ReleaseKeys(u.root); err != nil {
		return err
	}
	if err := u.status.recall(); err != nil {
		u.log.Warn("cannot tell whether the control plane hung before", "error", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	ctx, done := context.WithCancel(ctx)
	group.Go(func() error { return u.machine.Watchdog(ctx, u.alive) })
	group.Go(func() error {
		defer done()
		return repeat(ctx, serve)
	})
	return group.Wait()
}

// repeat serves the site until ctx ends, or a control plane ends for another cause than those after which it starts
// anew.
func repeat(ctx context.Context, serve func(context.Context) error) error {
	err := member.ErrCommitted
	for slices.ContainsFunc(again, func(cause error) bool { return errors.Is(err, cause) }) {
		if ctx.Err() != nil {
			return nil
		}
		err = serve(ctx)
	}
	return err
}

// again are the ends of a control plane after which it starts anew.
var again = []error{member.ErrCommitted, ErrRestored, errGrows, member.ErrAddressChanged, store.ErrLeft}

// onTrial reports whether the machine may yet return to the release before. A journal that cannot be read does not say
// that it may not.
func (u *Unit) onTrial() bool {
	state, err := software.ReadState(u.state.Read)
	if err != nil {
		return true
	}
	return state.Phase.Busy() && state.Target != nil && state.Target.RootHash == u.Boot.RootHash
}

// Open opens the control plane, and founds the site where an installer asked for it.
func (u *Unit) Open(ctx context.Context) (*Control, error) {
	config, err := Installed(u.Identity)
	if err != nil {
		return nil, err
	}
	if err := u.room.open(); err != nil {
		return nil, err
	}
	node := u.node()
	config.Dir = node.Dir
	if config.membership, err = node.Join(ctx); err != nil {
		return nil, err
	}
	if config.membership != nil {
		config.Registry = config.membership.AdvertisedURL(config.Registry, u.Identity.Assignment.JoinAuthority == "")
		if err := u.machine.Notify(true, "waits for the site's other controllers"); err != nil {
			u.log.Warn("cannot tell systemd", "error", err)
		}
	}
	each, err := host.ConnectEach(u.Identity, linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	if err != nil {
		return nil, err
	}
	config.epoch = host.HighestEpoch(linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	config.peers = &software.Peers{Self: config.Registry, Transport: each}
	due := filepath.Join(config.Dir, linux.FoundFile)
	config.Addresses, config.Keys, config.Log, config.watchdog = ownAddresses(u.machine), u.keys, u.log, u.watchdog
	config.existing, config.trial, config.full = !linux.Exists(due), u.onTrial(), u.room.short
	config.listen = listen
	config.ends = func(err error) {
		u.status.tell(u.log, err)
		if strings.Contains(err.Error(), unix.ENOSPC.Error()) {
			member.ResetFailedStarts(config.Dir) // the data are well
		}
	}
	if config.boot, err = u.machine.BootID(); err != nil {
		u.log.Warn("starts of the store are counted across boots", "error", err)
	}
	control, err := openMember(ctx, node, config)
	if errors.Is(err, store.ErrLeft) {
		return nil, errors.Join(node.Rejoin(ctx, err), err)
	}
	if errors.Is(err, store.ErrDamaged) {
		u.status.find(u.log, damaged(u.Identity.Assignment, err))
	}
	if errors.Is(err, store.ErrLost) || errors.Is(err, store.ErrDamaged) {
		return nil, fmt.Errorf(
			"cannot control site %s: %w; hosts go on as they are. Put %s back from a copy, or a backup into %s, "+
				"and run systemctl restart %s. "+
				"Only if this controller was just installed and never served, run touch %s instead",
			u.Identity.Assignment.Site,
			err,
			config.Dir,
			filepath.Join(config.Dir, "backup"),
			UnitName,
			due,
		)
	}
	if err != nil {
		return nil, err
	}
	if err := os.Remove(due); err != nil && !errors.Is(err, fs.ErrNotExist) {
		control.Close()
		return nil, fmt.Errorf("cannot note that site %s is founded: %w", u.Identity.Assignment.Site, err)
	}
	return control, nil
}

// Port is where every controller serves its API.
const Port = member.APIPort

// serve opens the store and serves the site until ctx ends.
func (u *Unit) serve(ctx context.Context) error {
	control, err := u.Open(ctx)
	if err != nil {
		return err
	}
	boots, err := newProvisioner(u.root, control, u.Identity.Assignment, u.log)
	if err != nil {
		control.Close()
		return err
	}
	control.boots = boots
	image, err := linux.ImageComponents(u.root)
	if err != nil {
		control.Close()
		return err
	}
	listener, err := listen()
	if err != nil {
		control.Close()
		return err
	}
	gateway := newKubernetesGateway(control, u.log)
	held, repaired := control.store.Held(), control.Repaired(ctx)
	addresses := &siteAddresses{vip.New(u.log), control.store, control.config.member(), u.log}
	components := &reach{Forwarder: proxy.New(u.log), control: control, image: image}
	control.Beside(boots.run, lingering(ctx, addresses.run), components.Run, components.follow)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return control.Run(ctx, listener) })
	group.Go(func() error { return gateway.run(ctx) })
	if control.config.membership != nil {
		group.Go(func() error { return u.node().WatchRemoval(ctx, control.store) })
	}
	group.Go(func() error {
		return u.follow(ctx, control, &followers{held, repaired, boots, gateway, addresses.Holder, components})
	})
	if err := u.machine.Notify(true, "controls site "+u.Identity.Assignment.Site); err != nil {
		u.log.Warn("cannot tell systemd", "error", err)
	}
	return group.Wait()
}

// witness runs the control plane of a witness, which consists of the store only.
func (u *Unit) witness(ctx context.Context) error {
	if err := u.room.open(); err != nil {
		return err
	}
	return u.node().RunWitness(ctx, func() { u.status.find(u.log, u.diskConditions()) })
}

// followers are the parts of a control plane that depend on this host's configuration, and what it has to tell.
type followers struct {
	held      bool             // the store is kept as the release before has it
	repaired  *api.Restoration // by the controller itself; nil: it was not
	boots     *provisioner
	gateway   *kubernetesGateway
	addresses *vip.Holder
	reach     *reach
}

// follow applies each configuration that the daemon commits, and reports to the daemon what is wrong. A
// store that is held for the release before is followed until the update is committed.
func (u *Unit) follow(ctx context.Context, control *Control, f *followers) error {
	address := u.node().WatchAddress(control.store, control.config.membership)
	u.status.tell(u.log, nil)
	for {
		config, _ := config.Committed(u.state.Read) // the daemon reports why there is none, or not the last
		if config != nil {
			f.boots.Configure(config, control.roster.Fixed())
			f.addresses.Configure(config)
			if u.Identity.Assignment.HoldsComponents() {
				f.gateway.Configure(config)
			}
		}
		conditions := u.conditions(control, f, time.Now())
		if found := control.found.Load(); found != nil {
			u.status.find(u.log, append(conditions, *found...))
		}
		if f.held && !u.onTrial() {
			return member.ErrCommitted
		}
		if err := address.Check(ctx); err != nil {
			return err
		}
		if !linux.Sleep(ctx, member.CheckInterval) {
			return nil
		}
	}
}

func ownAddresses(m linux.Machine) (out []net.IP) {
	for _, a := range m.Addresses() {
		out = append(out, net.ParseIP(a))
	}
	return out
}
