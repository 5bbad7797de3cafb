package daemon

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"log/slog"
	"path/filepath"
	"runtime"

	"roost/appliance/linux"
	"roost/appliance/manager/host"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/guard"
	"roost/appliance/trust"
)

// fencing returns the agent that directs this host's guard.
func (d *daemon) fencing(id *trust.Identity, site host.Poller, voterLost func()) (*fence.Agent, error) {
	key, err := id.Node.Bytes()
	if err != nil {
		return nil, err
	}
	secret, err := hkdf.Key(sha256.New, key, nil, "roost heartbeats", sha256.Size) // frozen: hosts keep derived keys
	return fence.NewAgent(fence.AgentConfig{
		Root: d.root, Host: id.Assignment.Host, BootID: d.bootID, Secret: secret, Site: site, State: d.state,
		ProbeFile: filepath.Join(d.root, linux.StateDir, "disk-probe"),
		Machine:   d.machine, VoterLost: voterLost, Log: d.log,
	}), err
}

// Guard runs this host's guard until ctx ends.
func Guard(ctx context.Context, log *slog.Logger) error {
	runtime.GOMAXPROCS(1)
	if err := guard.Prioritize(); err != nil {
		log.Warn("the guard may be late under load", "error", err)
	}
	return guard.Run(ctx, "/", log)
}
