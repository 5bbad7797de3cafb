package firewall

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/durable"
)

const (
	membersFile = "firewall.json"
	nftTimeout  = 30 * time.Second
)

// Machine runs nft; [linux.Machine] implements it.
type Machine interface {
	Load(ctx context.Context, program string) error
	Run(ctx context.Context, input []byte, name string, args ...string) ([]byte, error)
}

// Load loads the rules of a configuration at boot, with the members that the host received last.
func Load(ctx context.Context, m Machine, root string, c *spec.Config) error {
	if c.Firewall.EffectiveMode() == spec.FirewallOff {
		return nil
	}
	return storedPolicy(root, c).load(ctx, m)
}

// storedPolicy reads the inputs of the rules. The site replaces unreadable members, and load reports missing ports.
func storedPolicy(root string, c *spec.Config) policy {
	p := policy{config: c}
	_, _ = durable.ReadJSON(os.ReadFile, filepath.Join(root, images.PortsPath), &p.ports)
	_, _ = durable.ReadJSON(linux.ReadOnly(filepath.Join(root, linux.StateDir)).Read, membersFile, &p.members)
	return p
}

// load replaces the kernel's table.
func (p policy) load(ctx context.Context, m Machine) error {
	program := p.program()
	if len(p.ports) == 0 && program != removal {
		return errors.New("cannot load the firewall: the release lists no ports; build it with this version of roost")
	}
	ctx, cancel := context.WithTimeout(ctx, nftTimeout)
	defer cancel()
	if err := m.Load(ctx, program); err != nil {
		cause, _, _ := strings.Cut(err.Error(), "\n") // nft quotes the script
		return fmt.Errorf("cannot load the firewall: %s", cause)
	}
	return nil
}

// list reads the kernel's table. The listing of a missing one is empty.
func list(ctx context.Context, m Machine) (listing, error) {
	ctx, cancel := context.WithTimeout(ctx, nftTimeout)
	defer cancel()
	out, err := m.Run(ctx, nil, "nft", "--json", "--numeric", "list", "table", "inet", tableName)
	switch {
	case err == nil:
		return parseListing(out)
	case strings.Contains(err.Error(), "No such file or directory"):
		return listing{}, nil
	}
	return listing{}, fmt.Errorf("cannot read the firewall: %w", err)
}
