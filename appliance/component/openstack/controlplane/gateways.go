package controlplane

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component/openstack/deployment"
	"roost/images/sleep"
)

// Neutron gives each router a list of hosts for its gateway, and OVN uses the first one whose tunnel works. That misses
// a host whose uplink is down, and one that is about to restart. And OVN fails over only while its database is
// available, so the gateway must not be lost together with the control plane.
//
// Each hypervisor therefore publishes its state in the options of its chassis, and the control plane sorts the lists.
// Rejected: withdrawing enable-chassis-as-gw. A physical network that is down on all hosts would then also take the
// gateways of the other physical networks.

const (
	// gatewayDelay is the time for which the hypervisors may still be reconnecting to a new control plane. One that has
	// not would not take a gateway that another releases.
	gatewayDelay = 30 * time.Second
)

// PlaceGateways sorts the hosts of each router's gateway while this host runs the control plane, until ctx ends.
func (a *Agent) PlaceGateways(ctx context.Context, log *slog.Logger) error {
	var since, placed time.Time // times of OVN's first response, and of the last sorting
	var known map[string]string
	var probed []string
	for sleep.Aligned(ctx, deployment.GatewayInterval) {
		options := a.chassisOptions(ctx)
		ends := tunnelToProbe(options)
		if ends != nil && !slices.Equal(ends, probed) {
			if err := a.probeTunnel(ctx, ends); err != nil {
				log.Warn("cannot probe a tunnel; retrying", "error", err)
				continue
			}
		}
		probed = ends
		if options == nil || since.IsZero() {
			since = time.Now()
		}
		if time.Since(since) < gatewayDelay || maps.Equal(options, known) && time.Since(placed) < gatewayDelay {
			continue
		}
		moves, err := a.placeGateways(ctx, options)
		known = options
		placed = time.Now()
		if err != nil {
			log.Warn("cannot place the gateways of routers; retrying", "error", err)
		}
		for port, host := range moves {
			log.Info("moved the gateway of a router", "port", port, "host", host)
		}
	}
	return nil
}

// chassisOptions returns the options of each chassis, or nil unless OVN's database is on this host and has several.
func (a *Agent) chassisOptions(ctx context.Context) map[string]string {
	a.mu.Lock()
	c := a.evacuator.config
	a.mu.Unlock()
	if c == nil || a.CurrentPlacement().Cloud == nil || !a.Wanted(c) {
		return nil
	}
	tables, err := a.queryOVN(ctx, "sb", "--columns=name,other_config list Chassis")
	if err != nil || len(tables[0]) < 2 {
		return nil // the steps report a database that does not respond
	}
	options := map[string]string{}
	for _, row := range tables[0] {
		options[row[0]] = valueOf(row[1], "ovn-cms-options")
	}
	return options
}

// candidate is a host in the list of a gateway.
type candidate struct {
	id, host string // id is the UUID of its row in the table Gateway_Chassis
	priority int    // the highest is used
}

// placeGateways sorts the lists once, and returns the new hosts of the gateways that have moved, by router port.
func (a *Agent) placeGateways(ctx context.Context, options map[string]string) (map[string]string, error) {
	gateways, err := a.gateways(ctx)
	var changes []string
	moves := map[string]string{}
	for _, g := range gateways {
		sorted := g.sorted(options, a.Node)
		for i, c := range sorted {
			if c != g.candidates[i] {
				changes = append(changes, "--", "set", "Gateway_Chassis", c.id,
					"priority="+strconv.Itoa(g.candidates[i].priority))
			}
		}
		if sorted[0] != g.candidates[0] {
			moves[g.port] = sorted[0].host
		}
	}
	if len(changes) > 0 {
		_, err = a.Machine.Run(ctx, nil, "ovn-nbctl", append(ovnFlags("nb"), changes...)...)
	}
	if err != nil {
		return nil, err
	}
	return moves, nil
}

// gateway is the port of a router on a physical network.
type gateway struct {
	port, physical string
	candidates     []candidate // at least one candidate; the preferred first
}

// sorted returns the candidates in the desired order. Equal ones keep theirs, so a gateway never moves back. owner is
// the host of the control plane. Of two hosts it is as good as the other, because OVN fails over only among three.
func (g gateway) sorted(options map[string]string, owner string) []candidate {
	rank := func(c candidate) int {
		switch has := strings.Split(options[c.host], ","); {
		case slices.Contains(has, deployment.OptionCut+g.physical):
			return 3
		case slices.Contains(has, deployment.OptionLeaving):
			return 2
		case c.host == owner && len(g.candidates) > 2:
			return 1
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(g.candidates), func(a, b candidate) int { return rank(a) - rank(b) })
}

// gateways reads the gateways of all routers.
func (a *Agent) gateways(ctx context.Context) (list []gateway, err error) {
	tables, err := a.queryOVN(ctx, "nb",
		"--columns=_uuid,chassis_name,priority list Gateway_Chassis",
		"--columns=_uuid,options find Logical_Switch_Port type=localnet",
		"--columns=name,ports list Logical_Switch",
		"--columns=name,external_ids,gateway_chassis list Logical_Router_Port")
	if err != nil {
		return nil, err
	}
	candidates := map[string]candidate{}
	physical := map[string]string{} // physical networks by port, and then by switch
	for _, row := range tables[0] {
		priority, _ := strconv.Atoi(row[2]) // the schema has an integer
		candidates[row[0]] = candidate{row[0], row[1], priority}
	}
	for _, row := range tables[1] {
		physical[row[0]] = valueOf(row[1], "network_name")
	}
	for _, row := range tables[2] {
		for port := range strings.FieldsSeq(row[1]) {
			physical[row[0]] = cmp.Or(physical[row[0]], physical[port])
		}
	}
	for _, row := range tables[3] {
		g := gateway{port: row[0], physical: physical[valueOf(row[1], "neutron:network_name")]}
		for id := range strings.FieldsSeq(row[2]) {
			g.candidates = append(g.candidates, candidates[id])
		}
		slices.SortFunc(g.candidates, func(x, y candidate) int { return y.priority - x.priority })
		if row[2] != "" && g.port != probeRouter {
			list = append(list, g)
		}
	}
	return list, nil
}

func ovnFlags(database string) []string {
	return []string{"--timeout=5", "--db=unix:/" + deployment.OVNSocket(database)}
}

// queryOVN runs queries in one transaction of the database nb or sb, and returns the rows of each. A query begins with
// --columns.
func (a *Agent) queryOVN(
	ctx context.Context, database string, queries ...string,
) (tables [][][]string, err error) {
	args := append(ovnFlags(database), "--format=csv", "--data=bare")
	for _, query := range queries {
		args = append(append(args, "--"), strings.Fields(query)...)
	}
	out, err := a.Machine.Run(ctx, nil, "ovn-"+database+"ctl", args...)
	if err != nil {
		return nil, err
	}
	reader := csv.NewReader(bytes.NewReader(out))
	reader.FieldsPerRecord = -1
	rows, err := reader.ReadAll()
	for _, row := range rows {
		n := len(tables)
		if n < len(queries) && strings.HasPrefix(queries[n], "--columns="+strings.Join(row, ",")+" ") {
			tables = append(tables, nil) // the row has its headings
		} else if n > 0 {
			tables[n-1] = append(tables[n-1], row)
		}
	}
	if err != nil || len(tables) < len(queries) {
		return nil, fmt.Errorf("cannot read the output of ovn-%sctl: %.200q", database, out)
	}
	return tables, nil
}

// valueOf returns a value of a map in OVSDB's bare format, or "".
func valueOf(pairs, key string) string {
	for pair := range strings.FieldsSeq(pairs) {
		if value, found := strings.CutPrefix(pair, key+"="); found {
			return value
		}
	}
	return ""
}
