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
	p := storedPolicy(root, c)
	if p.program() == removal {
		return nil
	}
	return p.load(ctx, m)
}

// ReleasePorts returns the ports that the image at root declares, or nil if they are unreadable.
func ReleasePorts(root string) (ports []images.Port) {
	_, _ = durable.ReadJSON(os.ReadFile, filepath.Join(root, images.PortsPath), &ports)
	return ports
}

// storedPolicy reads the inputs of the rules. The site replaces unreadable members, and load reports missing ports.
func storedPolicy(root string, c *spec.Config) policy {
	p := policy{config: c, ports: ReleasePorts(root)}
	_, _ = durable.ReadJSON(linux.ReadOnly(filepath.Join(root, linux.StateDir)).Read, membersFile, &p.members)
	return p
}

// load replaces the kernel's tables.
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

// list reads the kernel's tables.
func list(ctx context.Context, m Machine, p policy) (listing, error) {
	l, err := listTable(ctx, m, "inet")
	if err != nil || !p.filtersGuests() {
		return l, err
	}
	guests, err := listTable(ctx, m, "bridge")
	return l.withGuests(guests), err
}

// listTable reads the table of a family. The listing of a missing one is empty.
func listTable(ctx context.Context, m Machine, family string) (listing, error) {
	ctx, cancel := context.WithTimeout(ctx, nftTimeout)
	defer cancel()
	out, err := m.Run(ctx, nil, "nft", "--json", "--numeric", "list", "table", family, tableName)
	switch {
	case err == nil:
		return parseListing(out)
	case strings.Contains(err.Error(), "No such file or directory"):
		return listing{}, nil
	}
	return listing{}, fmt.Errorf("cannot read the firewall: %w", err)
}
