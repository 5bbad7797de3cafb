package control

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/registry"
	"roost/appliance/component/registry/pack"
	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/manager/software"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
)

// The types in this file connect package fleet to the store, the managers and the API.

type fleetRecords struct{ *Control }

func (c fleetRecords) Load(ctx context.Context) (r *fleet.Record, err error) {
	err = c.store.View(ctx, func(tx *store.Tx) error { r = memberships().Get(tx, membershipKind); return nil })
	return r, err
}

func (c fleetRecords) Change(
	ctx context.Context, by fleet.Actor, action string, change func(*fleet.Record) (*fleet.Record, error),
) error {
	_, err := c.store.Update(ctx, func(tx *store.Tx) error {
		r, err := change(memberships().Get(tx, membershipKind))
		if err != nil {
			return err
		}
		if r == nil {
			memberships().Delete(tx, membershipKind)
			tx.Reconcile(membershipKind, "site", nil)
		} else {
			memberships().PutAs(tx, membershipKind, r)
		}
		c.trust.SetFleetOperators(tx, store.Actor(by), r.Operators())
		if action != "" {
			tx.Audit(store.Actor(by), action, "site/membership", r.Describe())
		}
		return nil
	})
	return err
}

func (c fleetRecords) Retired(ctx context.Context) (out []images.Digest, err error) {
	err = c.store.View(ctx, func(tx *store.Tx) error { out = trust.Retired(tx); return nil })
	return out, err
}

type fleetUpdates struct{ *Control }

func (c fleetUpdates) Start(ctx context.Context, by fleet.Actor, want *api.Update) (*api.Update, error) {
	return c.software.Start(ctx, store.Actor(by), want)
}

func (c fleetUpdates) Latest(ctx context.Context) (u *api.Update, err error) {
	err = c.store.View(ctx, func(tx *store.Tx) error { u = store.Updates().Last(tx); return nil })
	return u, err
}

// undoTimeout is how long after its failure a host may delay an undo. It may never return.
const undoTimeout = time.Hour

func (c fleetUpdates) Revert(ctx context.Context, by fleet.Actor, id string) error {
	err := c.store.View(ctx, func(tx *store.Tx) error {
		recent := func(h api.HostUpdate) bool { return tx.Now().Sub(h.Finished) < undoTimeout }
		u := store.Updates().Get(tx, id)
		if u != nil && software.ChangingHost(tx, u) != "" && slices.ContainsFunc(u.Hosts, recent) {
			return api.Busy.Errorf("a host is still changing its release")
		}
		return nil
	})
	if err == nil {
		_, err = c.software.Undo(ctx, store.Actor(by), id, &api.UndoRequest{})
	}
	// No host has it, or an undo needs a person.
	if api.Conflict.In(err) || api.NotFound.In(err) || api.Invalid.In(err) {
		_, err = c.software.Abort(ctx, store.Actor(by), id)
	}
	return err
}

func (c fleetUpdates) Clear(ctx context.Context, by fleet.Actor, release images.Digest) error {
	var hosts []string
	err := c.store.View(ctx, func(tx *store.Tx) error {
		hosts = software.Refusing(store.Hosts().Scan(tx), release)
		return nil
	})
	for _, id := range hosts {
		if err == nil {
			_, err = c.software.Clear(ctx, store.Actor(by), id, release)
		}
	}
	return err
}

type fleetReleases struct {
	*Control
	registry http.Handler
}

func (c fleetReleases) Find(ctx context.Context, digest images.Digest) (*api.Release, error) {
	var recorded bool // an interrupted copy can leave a manifest without a tag
	err := c.store.View(ctx, func(tx *store.Tx) error {
		recorded = store.Releases().Get(tx, string(digest)) != nil
		return nil
	})
	if err != nil || !recorded {
		return nil, err
	}
	release, _, err := c.mirror.Release(ctx, digest)
	if api.NotFound.In(err) {
		return nil, nil
	}
	return release, err
}

// Copy pushes a release to this controller's registry, so that it passes the same checks as an operator's push.
func (c fleetReleases) Copy(ctx context.Context, by fleet.Actor, r *depot.Release) error {
	if err := c.releases.trusted(r.Bundle); err != nil {
		return api.Invalid.Errorf("cannot accept release %s %s: %v", r.Document.Name, r.Document.Version, err)
	}
	listener := link.NewListener(api.HubSource)
	served := make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		c.registry.ServeHTTP(w, request.WithContext(software.WithActor(request.Context(), store.Actor(by))))
	})}
	go func() {
		defer close(served)
		server.Serve(listener) // ends with Close
	}()
	defer func() { server.Close(); <-served }()
	to, err := depot.Open(ctx, "docker://site.roost.internal", depot.Options{
		Transport: plainTransport{&http.Transport{DialContext: listener.Dial}}, Stall: 2 * time.Minute,
	})
	if err != nil {
		return err
	}
	defer to.Close()
	_, err = depot.Copy(ctx, r, to, depot.CopyOptions{
		SendDelta: true, OnlyPrepared: true, Busy: func() bool { return true },
		Notify: func(sentence string) { c.config.Log.Info("copying a release from the hub", "progress", sentence) },
	})
	return err
}

// plainTransport omits TLS, for connections within this process.
type plainTransport struct{ next http.RoundTripper }

func (t plainTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	plain := r.Clone(r.Context())
	plain.URL.Scheme = "http"
	response, err := t.next.RoundTrip(plain)
	if err == nil {
		response.Request = r
	}
	return response, err
}

type fleetConfigs struct{ *Control }

func (c fleetConfigs) Show(ctx context.Context) (*spec.SiteConfig, error) {
	return c.configs.ShowSite(ctx, 0)
}

func (c fleetConfigs) Stored(ctx context.Context) (*spec.SiteConfig, error) {
	out := &spec.SiteConfig{}
	err := c.store.View(ctx, func(tx *store.Tx) error {
		if site := c.configs.Site(tx); site != nil {
			*out = *site.Config
		}
		return nil
	})
	return out, err
}

func (c fleetConfigs) Change(ctx context.Context, by fleet.Actor, want *spec.SiteConfig, dryRun bool) (int64, error) {
	if dryRun {
		_, err := c.configs.PlanSite(ctx, want)
		return 0, err
	}
	stored, err := c.configs.ChangeSite(ctx, store.Actor(by), want)
	if err != nil {
		return 0, err
	}
	return stored.Revision, nil
}

func (c fleetConfigs) Restore(ctx context.Context, by fleet.Actor, revision int64) error {
	return c.configs.UndoTo(ctx, store.Actor(by), revision)
}

type fleetPackages struct{ *registry.Registry }

func (p fleetPackages) Copy(
	ctx context.Context, by fleet.Actor, ref pack.Ref, from pack.Source, progress func(done, total int64),
) error {
	return p.CopyPackage(ctx, store.Actor(by), ref, from, progress)
}

type fleetPaths struct{ *Control }

func (c fleetPaths) Show(ctx context.Context) (*fleet.Snapshot, error) {
	out := &fleet.Snapshot{Settings: fleet.Settings{}, Active: c.config.hostID()}
	err := c.store.View(ctx, func(tx *store.Tx) error {
		if site := c.configs.Site(tx); site != nil {
			out.Settings.Add(fleet.SiteScope, site.Config)
		}
		for _, h := range store.Hosts().Scan(tx) {
			if !h.Personality.RunsControlPlane() || h.Phase != api.InService && h.ID != out.Active {
				continue
			}
			config := store.Configs().Get(tx, h.ID)
			if config == nil {
				continue
			}
			out.Settings.Add(h.ID, config)
			if h.ID == out.Active {
				out.Applied, out.Holding = c.configs.Progress(tx, h)
				out.Refused = h.ConfigError != ""
			}
		}
		return nil
	})
	return out, err
}

func (c fleetPaths) Change(ctx context.Context, by fleet.Actor, scope string, settings fleet.Settings) error {
	if scope != fleet.SiteScope {
		config, err := c.configs.Show(ctx, scope)
		if err == nil {
			config, err = fleet.WithSettings(config, settings)
		}
		if err == nil {
			err = c.configs.UndoHost(ctx, store.Actor(by), scope, config)
		}
		return err
	}
	var site *spec.SiteRevision
	err := c.store.View(ctx, func(tx *store.Tx) error { site = store.SiteRevisions().Last(tx); return nil })
	if err != nil || site == nil { // without a revision, the site's settings are a controller's
		return err
	}
	config, err := fleet.WithSettings(site.Config, settings)
	if err == nil {
		err = c.configs.UndoSite(ctx, store.Actor(by), config)
	}
	return err
}

// fleetAPI implements [server.Fleet].
type fleetAPI struct {
	*fleet.Manager
	control *Control
}

func (f fleetAPI) SetMembership(
	ctx context.Context, by store.Actor, want *api.FleetMembership,
) (*api.FleetMembership, error) {
	if want == nil {
		return f.Leave(ctx, fleet.Actor(by))
	}
	return f.Join(ctx, fleet.Actor(by), want)
}

func (f fleetAPI) Move(ctx context.Context, by store.Actor, want *api.FleetMembership) (*api.FleetMembership, error) {
	return f.Manager.Move(ctx, fleet.Actor(by), want)
}

func (f fleetAPI) ApplyOrder(ctx context.Context, by store.Actor, d *api.FleetDocuments) (*api.FleetMembership, error) {
	return f.Manager.ApplyOrder(ctx, fleet.Actor(by), d)
}

func (f fleetAPI) SignedReport(ctx context.Context) (*api.SignedReport, error) {
	membership, err := f.Membership(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.SignedReport{Time: time.Now().UTC(), Documents: membership.Documents}
	out.Report, err = f.Report(ctx)
	if err != nil {
		return nil, err
	}
	signature, err := f.control.config.Authority.Sign(api.ReportSignature, out.Statement())
	if err != nil {
		return nil, fmt.Errorf("cannot sign report: %w", err)
	}
	out.Signature = signature.Signature
	out.Chain = signature.Chain
	return out, nil
}
