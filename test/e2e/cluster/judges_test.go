package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// cephStatus is the part of ceph status that the scenarios judge.
type cephStatus struct {
	FSID   string
	Health struct {
		Checks map[string]struct{ Summary struct{ Message string } }
	}
	Quorum []string `json:"quorum_names"`
	MonMap struct {
		Monitors int `json:"num_mons"`
	}
	OSDMap struct {
		All int `json:"num_osds"`
		Up  int `json:"num_up_osds"`
		In  int `json:"num_in_osds"`
	}
	MgrMap struct {
		Standbys int `json:"num_standbys"`
	}
	FSMap struct {
		Standbys int                       `json:"up:standby"`
		Ranks    []struct{ Status string } `json:"by_rank"` // includes a standby that follows the journal
	}
	PGMap struct {
		States []struct {
			Name  string `json:"state_name"`
			Count int
		} `json:"pgs_by_state"`
	}
}

// checkCeph demands a healthy cluster with three monitors, standbys, all OSDs, and every replica in its place.
func (s *site) checkCeph(ctx context.Context) error {
	var status cephStatus
	if err := s.ceph(ctx, &status, "status"); err != nil {
		return err
	}
	// These average the heartbeats of the last 15 minutes, including those that a pulled cable has delayed.
	delete(status.Health.Checks, "OSD_SLOW_PING_TIME_BACK")
	delete(status.Health.Checks, "OSD_SLOW_PING_TIME_FRONT")
	switch osds := status.OSDMap; {
	case len(status.Quorum) != 3 || status.MonMap.Monitors != 3:
		return fmt.Errorf("of %d monitors, the quorum has %v", status.MonMap.Monitors, status.Quorum)
	case osds.All != s.osds || osds.Up != s.osds || osds.In != s.osds:
		return fmt.Errorf("the OSDs are %+v, want %d", osds, s.osds)
	case len(status.Health.Checks) > 0:
		return fmt.Errorf("ceph reports %v", status.Health.Checks)
	case status.MgrMap.Standbys < 2-s.witnesses || status.FSMap.Standbys+len(status.FSMap.Ranks) < 3-s.witnesses:
		return fmt.Errorf("the managers are %+v, the metadata servers %+v", status.MgrMap, status.FSMap)
	}
	for _, state := range status.PGMap.States {
		if !strings.HasPrefix(state.Name, "active+clean") || strings.Contains(state.Name, "remapped") {
			return fmt.Errorf("%d placement groups are %s", state.Count, state.Name)
		}
	}
	return nil
}

// checkSpread checks that every pool keeps a replica on each of three hosts, or of two beside a witness.
func (s *site) checkSpread(ctx context.Context) error {
	var rules []struct {
		ID    int `json:"rule_id"`
		Steps []struct{ Type string }
	}
	var pools []struct {
		Name    string `json:"pool_name"`
		Size    int
		MinSize int `json:"min_size"`
		Rule    int `json:"crush_rule"`
	}
	if err := s.ceph(ctx, &rules, "osd", "crush", "rule", "dump"); err != nil {
		return err
	}
	if err := s.ceph(ctx, &pools, "osd", "pool", "ls", "detail"); err != nil {
		return err
	}
	byHost := map[int]bool{}
	for _, rule := range rules {
		byHost[rule.ID] = slices.Contains(rule.Steps, struct{ Type string }{"host"})
	}
	for _, pool := range pools {
		if pool.Size != 3-s.witnesses || pool.MinSize != 2 || !byHost[pool.Rule] {
			return fmt.Errorf("a pool is %+v, and the rules are %+v", pool, rules)
		}
	}
	return nil
}

// readiness is the condition Ready of a node.
type readiness struct {
	Type, Status       string
	LastTransitionTime time.Time
}

// nodes returns the readiness of the nodes by name; none without Kubernetes.
func (s *site) nodes(ctx context.Context) (map[string]readiness, error) {
	if !s.kubernetes {
		return nil, nil
	}
	out, err := s.kubectl(ctx, "get", "nodes", "-o", "json")
	if err != nil {
		return nil, err
	}
	var list struct {
		Items []struct {
			Metadata struct{ Name string }
			Status   struct{ Conditions []readiness }
		}
	}
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return nil, err
	}
	nodes := map[string]readiness{}
	for _, node := range list.Items {
		for _, condition := range node.Status.Conditions {
			if condition.Type == "Ready" {
				nodes[node.Metadata.Name] = condition
			}
		}
	}
	return nodes, nil
}

// checkNodes checks that the nodes are the site's hosts except a witness, and ready.
func (s *site) checkNodes(ctx context.Context) error {
	nodes, err := s.nodes(ctx)
	if err != nil || !s.kubernetes {
		return err
	}
	notReady := func(name string) bool { return nodes[name].Status != "True" }
	all := slices.Concat(s.except(witness), s.workers)
	if len(nodes) != len(all) || slices.ContainsFunc(all, notReady) {
		return fmt.Errorf("the nodes are %v", nodes)
	}
	return nil
}

// checkMetrics checks that kubectl top has figures of these nodes.
func (s *site) checkMetrics(ctx context.Context, hosts []string) error {
	out, err := s.kubectl(ctx, "top", "nodes", "--no-headers")
	if err != nil {
		return err
	}
	measured := map[string]bool{}
	for line := range strings.Lines(out) {
		name, figures, _ := strings.Cut(line, " ")
		measured[name] = !strings.Contains(figures, "unknown")
	}
	if slices.ContainsFunc(hosts, func(name string) bool { return !measured[name] && name != witness }) {
		return fmt.Errorf("kubectl top prints %s", out)
	}
	return nil
}
