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
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/linux/proxy"
	"roost/appliance/linux/vip"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host"
	"roost/appliance/manager/service"
	"roost/appliance/manager/software"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images/sleep"
)

// Unit is the control plane on this host. It runs as a separate process, so that a full or damaged disk or a bug in
// etcd does not take down the daemon. The daemon uses the API like any other host. Everything else is exchanged
// through files, each of which has one writer.
type Unit struct {
	Identity *trust.Identity
	Boot     *linux.Boot

	root     string // / on a real host
	machine  linux.Machine
	state    linux.ReadOnly // the daemon's state directory
	keys     []*ecdsa.PublicKey
	watchdog *linux.Watchdog
	hung     bool // the last result of alive was false
	status   *status
	reserve  *diskReserve
	port     apiPort
	log      *slog.Logger

	stop            func(cause error) // ends the running control plane
	recoveryFailure string            // why the recovery of the quorum before its start has failed
}

// NewUnit returns the control plane of the machine below root.
func NewUnit(root string, log *slog.Logger) *Unit {
	return &Unit{
		root:     root,
		machine:  linux.Machine{Root: root},
		state:    linux.ReadOnly(filepath.Join(root, linux.StateDir)),
		watchdog: linux.NewWatchdog(time.Now, log),
		status:   &status{root: root},
		reserve:  newDiskReserve(filepath.Join(root, linux.ControlDir), log),
		port:     apiPort{address: ":" + strconv.Itoa(api.Port)},
		log:      log,
	}
}

// node returns this host as a member of the site's cluster.
func (u *Unit) node() *member.Node {
	n := member.NewNode(u.root, u.Identity, u.log)
	n.Trial = u.onTrial
	n.Report = func(err error) { u.status.setError(u.log, err) }
	return n
}

// Run runs this host's control plane until ctx ends. It returns immediately on a host that is neither a controller nor
// a witness.
func Run(ctx context.Context, log *slog.Logger) error {
	u := NewUnit("/", log)
	err := u.run(ctx)
	if err != nil && ctx.Err() == nil {
		u.status.setError(log, err)
	}
	return err
}

func (u *Unit) run(ctx context.Context) (err error) {
	u.Identity, err = trust.LoadIdentity(linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	if err != nil {
		return err
	}
	serve := u.recoverAndServe
	if u.Identity != nil && u.node().IsWitness() {
		serve = u.witness
	} else if u.Identity == nil || u.Identity.Authority == nil {
		return u.machine.Notify(true, "this machine controls no site")
	}
	u.Boot, err = u.machine.Boot()
	if err != nil {
		return err
	}
	u.keys, err = linux.ReleaseKeys(u.root)
	if err != nil {
		return err
	}
	if err := u.status.loadHangs(); err != nil {
		u.log.Warn("cannot determine whether the control plane hung before", "error", err)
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

// repeat calls serve until ctx ends, or until it fails with an error that is not in restartCauses.
func repeat(ctx context.Context, serve func(context.Context) error) error {
	err := member.ErrCommitted
	for slices.ContainsFunc(restartCauses, func(cause error) bool { return errors.Is(err, cause) }) {
		if ctx.Err() != nil {
			return nil
		}
		err = serve(ctx)
	}
	return err
}

// restartCauses are the errors after which the control plane restarts within the same process.
var restartCauses = []error{
	member.ErrCommitted, ErrRestored, errGrows, errRecovers, member.ErrAddressChanged, store.ErrNotMember,
	member.ErrRemoteVoter,
}

// onTrial reports whether the host may still roll back to the previous release. If the update journal is unreadable,
// it assumes so.
func (u *Unit) onTrial() bool {
	state, err := software.ReadState(u.state.Read)
	if err != nil {
		return true
	}
	return state.Phase.Busy() && state.Target != nil && state.Target.RootHash == u.Boot.RootHash
}

// Open opens the control plane, and bootstraps the site if the installer requested that.
func (u *Unit) Open(ctx context.Context) (*Control, error) {
	config, err := Installed(u.Identity)
	if err != nil {
		return nil, err
	}
	if err := u.reserve.releaseIfFull(); err != nil {
		return nil, err
	}
	node := u.node()
	config.Dir = node.Dir
	config.membership, err = node.Join(ctx)
	if err != nil {
		return nil, err
	}
	if config.membership == nil {
		config.Registry = node.SoleURL()
	} else {
		config.remote = node.RemoteVoters(config.membership)
		config.Registry = config.membership.AdvertisedURL(config.Registry, u.Identity.Assignment.JoinAuthority == "")
		if err := u.machine.Notify(true, "waiting for the site's other controllers"); err != nil {
			u.log.Warn("cannot notify systemd", "error", err)
		}
	}
	transport, err := host.ConnectEach(u.Identity, linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	if err != nil {
		return nil, err
	}
	config.root = u.root
	config.egress = &egress.Policy{Root: u.root, Config: u.committed}
	config.epoch = host.HighestEpoch(linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	config.placement, _ = service.Stored(u.state.Read, u.Identity.Assignment) // the daemon reports the error
	config.peers = &software.Peers{Self: config.Registry, Transport: transport}
	marker := filepath.Join(config.Dir, linux.BootstrapFile)
	config.Addresses = ownAddresses(u.machine)
	config.Keys = u.keys
	config.Log = u.log
	config.watchdog = u.watchdog
	config.existing = !linux.Exists(marker)
	config.trial = u.onTrial()
	config.full = u.reserve.err
	config.listen = u.port.listen
	config.stop = u.stop
	config.recoveryFailure = u.recoveryFailure
	config.onFatal = func(err error) {
		u.status.setError(u.log, err)
		if strings.Contains(err.Error(), unix.ENOSPC.Error()) {
			member.ResetFailedStarts(config.Dir) // the data is intact
		}
	}
	config.bootID, err = u.machine.BootID()
	if err != nil {
		u.log.Warn("starts of the store are counted across boots", "error", err)
	}
	control, err := openMember(ctx, node, config)
	if errors.Is(err, store.ErrNotMember) {
		return nil, errors.Join(node.Rejoin(ctx, err), err)
	}
	if errors.Is(err, store.ErrDamaged) {
		u.status.setConditions(u.log, damaged(u.Identity.Assignment, err))
	}
	if errors.Is(err, store.ErrLost) || errors.Is(err, store.ErrDamaged) {
		return nil, fmt.Errorf("cannot control site %s: %w; hosts keep running. Replace this controller, or restore "+
			"the only one with roost pxe serve --restore; see roost alarm explain store-damaged",
			u.Identity.Assignment.Site, err)
	}
	if err != nil {
		return nil, err
	}
	if err := os.Remove(marker); err != nil && !errors.Is(err, fs.ErrNotExist) {
		control.Close()
		return nil, fmt.Errorf("cannot record that site %s is bootstrapped: %w", u.Identity.Assignment.Site, err)
	}
	return control, nil
}

// serve opens the store and serves the site until ctx ends.
func (u *Unit) serve(ctx context.Context) error {
	control, err := u.Open(ctx)
	if err != nil {
		return err
	}
	if err := u.checkTrial(ctx, control); err != nil {
		control.Close()
		return err
	}
	provisioner, err := newProvisioner(u.root, control, u.Identity.Assignment, u.log)
	if err != nil {
		control.Close()
		return err
	}
	control.provisioner = provisioner
	image, err := linux.ImageComponents(u.root)
	if err != nil {
		control.Close()
		return err
	}
	listener, err := u.port.listen()
	if err != nil {
		control.Close()
		return err
	}
	gateway := newKubernetesGateway(control, u.log)
	held := control.store.Held()
	repaired := control.Repaired(ctx)
	addresses := &siteAddresses{vip.New(u.log), vip.NewPool(u.log), control.store, u.log}
	components := &componentProxy{Forwarder: proxy.New(u.log), control: control, image: image}
	control.RunWhileActive(provisioner.run, withGracePeriod(ctx, addresses.run), components.Run, components.follow)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return u.port.run(ctx, control, listener) })
	group.Go(func() error { return gateway.run(ctx) })
	if control.config.membership != nil {
		group.Go(func() error { return u.node().WatchRemoval(ctx, control.store) })
	}
	group.Go(func() error {
		return u.follow(ctx, control, &services{held, repaired, provisioner, gateway, addresses, components})
	})
	if err := u.machine.Notify(true, "controls site "+u.Identity.Assignment.Site); err != nil {
		u.log.Warn("cannot notify systemd", "error", err)
	}
	return group.Wait()
}

// witness runs the control plane of a witness, which consists of the store only.
func (u *Unit) witness(ctx context.Context) error {
	if err := u.reserve.releaseIfFull(); err != nil {
		return err
	}
	return u.node().RunWitness(ctx, func() { u.status.setConditions(u.log, u.diskConditions()) })
}

// services are the parts of a control plane that depend on this host's configuration or report conditions.
type services struct {
	held        bool             // the store is held in the previous release's format
	repaired    *api.Restoration // the last automatic repair, or nil
	provisioner *provisioner
	gateway     *kubernetesGateway
	addresses   *siteAddresses
	proxy       *componentProxy
}

// follow applies each configuration that the daemon commits, and reports conditions to the daemon. It returns an error
// when the store must be reopened: after the commit of an update that held its format, or after an address change.
func (u *Unit) follow(ctx context.Context, control *Control, f *services) error {
	address := u.node().WatchAddress(control.store, control.config.membership)
	u.status.setError(u.log, nil)
	for {
		config, _ := config.Committed(u.state.Read) // the daemon reports the error
		if config != nil {
			f.provisioner.Configure(config, control.roster.Fixed(config.Flat()))
			f.addresses.Configure(config)
			f.addresses.pool.Configure(config.Kubernetes.Pool())
			f.gateway.Configure(config)
		}
		conditions := u.conditions(control, f, time.Now())
		if health := control.storeConditions.Load(); health != nil {
			u.status.setConditions(u.log, append(conditions, *health...))
		}
		if f.held && !u.onTrial() {
			return member.ErrCommitted
		}
		if config != nil && control.config.membership == nil && u.node().SoleURL() != control.config.Registry {
			return member.ErrAddressChanged
		}
		if err := address.Check(ctx); err != nil {
			return err
		}
		if !sleep.Aligned(ctx, member.CheckInterval) {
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

func (u *Unit) committed() (*spec.Config, error) { return config.Committed(u.state.Read) }
