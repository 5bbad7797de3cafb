package control

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/software"
	"roost/appliance/server"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
)

const (
	membershipKind = "fleet" // kind of the record, and its only ID
	// uplinkFile names the hub. Each controller has it in the subdirectory membershipKind, for the trial of a release.
	uplinkFile = "uplink.json"
)

func memberships() store.Table[fleet.Record] { return store.TableOf[fleet.Record](membershipKind) }

// hubLink is the part of the link to the hub that other modules use.
type hubLink struct {
	calls   net.Listener // connections from the hub to the API
	manager *fleet.Manager
	started time.Time

	diagnosticCalls *link.Listener // connections on the diagnostic link
}

// isAwaited reports whether backups wait for the first link to the hub.
func (l hubLink) isAwaited() bool { return !l.manager.HasLinked() && time.Since(l.started) < linkWait }

// fleetModule connects the site to its hub, if it has or gets a membership.
func (c *Control) fleetModule() module {
	calls := link.NewListener(api.HubSource)
	m := fleet.New(fleet.Config{
		Site:    images.DigestOf(c.config.Authority.Root().Raw).Hex(),
		Records: fleetRecords{c}, Updates: fleetUpdates{c}, Releases: fleetReleases{c, c.registry},
		Configs: fleetConfigs{c}, Paths: fleetPaths{c}, Observe: c.observe, Raise: c.raiseFleetAlarms,
		Packages: fleetPackages{c.images}, Applications: c.applications.List,
		Backup: c.backupForHub, Sign: c.config.Authority.Sign,
		Certificate: func() (*tls.Certificate, error) { return c.config.Authority.Link(time.Now()) },
		Connect: func(ctx context.Context, target string) (net.Conn, error) {
			return connectTarget(ctx, calls, target)
		},
		Route:  func() link.Route { return hubRoute(c.config.egress) },
		Timing: c.config.Fleet, Log: c.config.Log,
	})
	c.hub = hubLink{calls: calls, manager: m, started: time.Now(), diagnosticCalls: link.NewListener(api.HubSource)}
	return module{
		routes: server.FleetRoutes(fleetAPI{m, c}),
		run:    m.Run, runLocal: c.runDiagnosticLink,
		loops: []loop{{
			name: "replacement", reconcile: c.ensureReplacement, pause: time.Second, every: time.Minute,
			watches: []string{membershipKind, "config", "update", store.DataBackupKind},
		}},
		localLoops: []loop{{
			name: "uplink", reconcile: c.storeUplink, watches: []string{membershipKind, "update"},
			pause: 100 * time.Millisecond, every: time.Minute,
		}},
	}
}

// joinFleet stores the membership that the installation has brought, before the API opens. The people of a backup may
// have been removed from the fleet since.
func (c *Config) joinFleet(tx *store.Tx) error {
	if c.fleet == nil {
		return nil
	}
	r, err := fleet.Installed(memberships().Get(tx, membershipKind), c.Site.ID, c.fleet)
	if err != nil {
		return err
	}
	by := store.Actor{Name: "manager/site"}
	memberships().PutAs(tx, membershipKind, r)
	trust.New(nil, c.Authority).SetFleetOperators(tx, by, r.Operators())
	tx.Audit(by, "join fleet", "site/membership", r.Describe())
	return nil
}

func trialWarnings(tx *store.Tx, before, after any) []string {
	return memberships().Peek(tx, membershipKind).TrialWarnings(before, after)
}

func hubRoute(policy *egress.Policy) link.Route { return link.Route{Proxy: policy.ProxyOr(nil)} }

// connectTarget connects a call to a service of this controller. The hub can name no other address.
func connectTarget(ctx context.Context, calls *link.Listener, target string) (conn net.Conn, err error) {
	if target == "api" {
		return calls.Dial(ctx, "", "")
	}
	// The proxy to all API servers of Kubernetes comes before this host's own.
	for _, port := range map[string][]string{"kubernetes": {"6444", "6443"}, "ssh": {"22"}}[target] {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+port)
		if err == nil {
			return conn, nil
		}
	}
	return nil, fmt.Errorf("the active controller does not serve %s", target)
}

// uplink is the content of uplinkFile.
type uplink struct {
	api.FleetMembership
	Campaign bool `json:"campaign,omitempty"` // the hub has let the site begin the present update
	Linked   bool `json:"linked,omitempty"`   // see [fleet.Record]
}

// storeUplink writes or removes this controller's uplinkFile. Without it, a trial does not depend on the hub.
func (c *Control) storeUplink(ctx context.Context) error {
	var r *fleet.Record
	var ignored bool
	err := c.store.View(ctx, func(tx *store.Tx) error {
		r = memberships().Get(tx, membershipKind)
		ignored = software.IgnoresHub(tx)
		return nil
	})
	if err != nil {
		return err
	}
	if err := c.storeCharter(r); err != nil {
		c.config.Log.Warn("cannot store the hub's address for a recovery", "error", err)
	}
	path := filepath.Join(c.config.Dir, membershipKind)
	if r == nil || r.Offline || ignored {
		return os.RemoveAll(path)
	}
	own := uplink{Campaign: r.Update != nil && r.Update.State == api.TaskUpdating, Linked: r.Linked}
	own.Fleet = r.Fleet
	own.Documents.Charter = r.Documents.Charter
	own.FormerURLs = r.FormerURLs
	text, err := json.Marshal(own)
	if err != nil {
		return err
	}
	dir, err := durable.Open(path, 0o600)
	if err != nil {
		return err
	}
	if have, _ := dir.Read(uplinkFile); bytes.Equal(have, text) { // an unreadable file is replaced
		return nil
	}
	return dir.Write(uplinkFile, text)
}

// CheckUplink opens a new connection to the hub of the control plane in dir, and checks that the site has its link. It
// reports false if there is no hub. Before the trial of a campaign it always passes: the site reached the hub when it
// began, and a single lost connection must not exempt the release.
func CheckUplink(ctx context.Context, dir string, policy *egress.Policy, trial bool) (checked bool, err error) {
	var own uplink
	found, err := durable.ReadJSON(linux.ReadOnly(filepath.Join(dir, membershipKind)).Read, uplinkFile, &own)
	if err != nil || !found {
		return err != nil, err
	}
	if own.Campaign && !trial {
		return true, nil
	}
	if err := fleet.Probe(ctx, &own.FleetMembership, hubRoute(policy)); err != nil || own.Linked {
		return true, err
	}
	return true, errors.New("the hub responds, but the site has no link to it; roost site membership shows why")
}

// observe returns the hosts, controllers first, and the active alarms that no other alarm has caused.
func (c *Control) observe(ctx context.Context) (out *api.FleetReport, err error) {
	err = c.store.View(ctx, func(tx *store.Tx) error {
		out = &api.FleetReport{DataBackup: store.DataBackupSummary(tx)}
		var workers []api.FleetHost
		for _, h := range store.Hosts().Scan(tx) {
			host := api.FleetHost{
				Name: h.Name, Controller: h.Personality.RunsControlPlane(), State: string(h.Availability),
				Running: h.Software.Running.Ref(), Fallback: h.Software.Fallback.Ref(),
			}
			if h.Phase == api.InService && host.Controller {
				out.Hosts = append(out.Hosts, host)
			} else if h.Phase == api.InService {
				workers = append(workers, host)
			}
		}
		out.Hosts = slices.Concat(out.Hosts, workers)
		alarms, _ := fault.List{}.Page(tx, "", 0)
		for _, a := range alarms {
			out.Alarms = append(out.Alarms, api.FleetAlarm{
				ID: a.ID, Kind: a.Kind, Severity: a.Severity, Name: a.Name, Title: a.Title, Text: a.Text,
				Remedy: a.Remedy, Raised: a.Raised,
			})
		}
		return nil
	})
	return out, err
}

func (c *Control) raiseFleetAlarms(ctx context.Context, problems map[string]string) error {
	var conditions []api.Condition
	for kind, text := range problems {
		conditions = append(conditions, fault.NewCondition(kind, "site", nil, text))
	}
	_, err := c.store.Update(ctx, func(tx *store.Tx) error {
		tx.Reconcile(membershipKind, "site", conditions)
		return nil
	})
	return err
}

// backupForHub creates a backup. The newest hourly one may predate the membership, or the proxy that it needs.
func (c *Control) backupForHub(ctx context.Context) (*os.File, func(context.Context) error, error) {
	if !c.maySendBackup(ctx) {
		return nil, nil, nil
	}
	at := time.Now().UTC()
	if c.config.Now != nil {
		at = c.config.Now().UTC()
	}
	file, err := c.backups.Fetch(ctx, "for the hub")
	return file, func(ctx context.Context) error {
		return c.backups.RecordDownload(ctx, store.Actor{Name: backup.HubUploader, Source: api.HubSource}, at)
	}, err
}
