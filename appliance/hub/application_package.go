package hub

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack"
	"roost/appliance/hub/packagestore"
	"roost/images"
	"roost/images/depot"
)

const (
	pushPackage = "push package" // the action in the audit log

	maxPackageUpload = 64 << 30            // bytes of one request
	packageRetention = 30 * 24 * time.Hour // time after its push for which a package remains without an order
)

var (
	packagePush = regexp.MustCompile(`^/v2/` + regexp.QuoteMeta(pack.RepositoryPrefix) +
		`([^/]+)/(?:blobs/uploads/[0-9a-f]*|manifests/(sha256:[0-9a-f]{64}))$`)
	packageTags = regexp.MustCompile(`^/v2/` + regexp.QuoteMeta(pack.RepositoryPrefix) +
		`.*/(?:tags/list|manifests/[^:/]*)$`)
	packageMention = regexp.MustCompile(`@sha256:[0-9a-f]{64}`)
)

// parsePackagePush reports whether a path is that of a package's index, or of an upload for it, which has no digest.
func parsePackagePush(path string) (ref pack.Ref, ok bool) {
	m := packagePush.FindStringSubmatch(path)
	if m == nil {
		return ref, false
	}
	return pack.Ref{Name: m[1], Digest: images.Digest(m[2])}, true
}

// revealsPackages reports whether a call would show the digests of packages to a caller without access to all groups.
// Whoever has a digest can read the package, so a site gets only those in its orders.
func revealsPackages(c *call) bool {
	seesAll := c.person != nil && len(c.person.Groups) == 0
	return !seesAll && packageTags.MatchString(c.request.URL.Path)
}

// checkPackageSpace refuses an upload earlier than [Hub.checkSpace], so that packages cannot displace backups and
// releases. The caller holds h.mu.
func (h *Hub) checkPackageSpace(size int64) error {
	if size < 0 || size > maxPackageUpload {
		return api.Invalid.Errorf("cannot accept an upload of unknown or excessive length; use roost app push")
	}
	err := h.checkSpace(size + h.depot.incoming + h.config.Reserve)
	if api.Conflict.In(err) {
		return api.Conflict.Errorf("the hub's disk is too full for packages, which must leave %d MiB free; enlarge it, "+
			"or run roost fleet package remove", h.config.Reserve>>19)
	}
	return err
}

func (h *Hub) endPackageUpload(size int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.depot.incoming -= size
}

// putPackage completes the push of a package, whose blobs the client has uploaded.
func (h *Hub) putPackage(c *call, w http.ResponseWriter, ref pack.Ref) {
	err := h.addPackage(c, ref)
	if _, invalid := errors.AsType[*pack.InvalidError](err); invalid {
		err = api.Invalid.Wrap(err)
	} else if errors.Is(err, depot.ErrNotFound) || errors.Is(err, depot.ErrCorrupt) {
		err = api.Invalid.Errorf("the package is incomplete: %v; repeat roost app push", err)
	}
	if err != nil {
		h.refuse(c, w, err)
		return
	}
	w.Header().Set("Location", c.request.URL.Path)
	w.Header().Set("Docker-Content-Digest", string(ref.Digest))
	w.WriteHeader(http.StatusCreated)
}

func (h *Hub) addPackage(c *call, ref pack.Ref) error {
	index, err := io.ReadAll(io.LimitReader(c.request.Body, images.MaxDocument))
	if err != nil {
		return err
	}
	p, err := h.depot.packages.Read(c.ctx, ref, index)
	if err != nil {
		return err
	}
	if err := h.depot.packages.Add(c.ctx, p, h.config.Now()); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.db.Write(c.ctx, h.audit(c, "package/"+ref.String(), "version "+p.Chart.Version))
}

func (h *Hub) listApplicationPackages(c *call, _ *nothing) (*api.HubPage[api.HubPackage], error) {
	entries, err := h.depot.packages.List(c.ctx)
	if err != nil {
		return nil, err
	}
	sorted := slices.SortedFunc(maps.Values(entries), func(a, b packagestore.Entry) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), b.Pushed.Compare(a.Pushed), cmp.Compare(a.Digest, b.Digest))
	})
	return page(c, sorted, func(e packagestore.Entry) api.HubPackage {
		out := api.HubPackage{Package: e.Ref.String(), Pushed: e.Pushed}
		if p, err := pack.Read(c.ctx, h.depot, e.Ref); err == nil {
			out.Version = p.Chart.Version
			out.Size = p.Size()
		}
		return out
	})
}

func (h *Hub) removeApplicationPackage(c *call, _ *nothing) (nothing, error) {
	name := c.request.PathValue("package")
	ref, _ := pack.ParseRef(name) // an invalid name matches nothing
	entries, err := h.depot.packages.List(c.ctx)
	if err != nil {
		return nothing{}, err
	}
	e, found := entries[ref.Digest]
	if !found || e.Ref != ref {
		return nothing{}, api.NotFound.Errorf(
			"cannot find package %.240q; want NAME@DIGEST from roost fleet package list", name)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	unfinished := slices.DeleteFunc(slices.Clone(h.campaigns), func(r *run) bool { return r.Closed && !r.Incomplete() })
	named, err := h.namedPackages(c.ctx, h.storedOrders(unfinished))
	if err != nil {
		return nothing{}, err
	}
	if named[ref.Digest] {
		return nothing{}, api.Conflict.Errorf("cannot remove package %s: the order of a site or of an unfinished "+
			"campaign names it; apply another version first", ref)
	}
	if err := h.db.Write(c.ctx, h.audit(c, "package/"+name, "")); err != nil {
		return nothing{}, err
	}
	return nothing{}, h.depot.packages.Remove(c.ctx, e)
}

// trimPackages removes the old packages that no order names.
func (h *Hub) trimPackages(ctx context.Context) error {
	old, err := h.depot.packages.List(ctx)
	maps.DeleteFunc(old, func(_ images.Digest, e packagestore.Entry) bool {
		return h.config.Now().Sub(e.Pushed) < packageRetention
	})
	if err != nil || len(old) == 0 {
		return err
	}
	h.mu.Lock()
	orders := h.storedOrders(h.campaigns)
	h.mu.Unlock()
	named, err := h.namedPackages(ctx, orders)
	if err != nil {
		return err
	}
	for digest, e := range old {
		if named[digest] {
			continue
		}
		if err := h.depot.packages.Remove(ctx, e); err != nil {
			return err
		}
		h.config.Log.Info("removed a package that no order names", "package", e.Ref.String())
	}
	return nil
}

// storedOrders returns the orders of all sites and uploads, and those of some campaigns.
func (h *Hub) storedOrders(campaigns []*run) (all []*order) {
	for _, s := range h.sites {
		all = append(all, s.Order)
	}
	for _, r := range campaigns {
		all = slices.AppendSeq(all, maps.Values(r.orders))
	}
	for _, u := range h.uploads {
		for _, o := range u.orders {
			all = append(all, o.order)
		}
	}
	return slices.DeleteFunc(all, func(o *order) bool { return o == nil })
}

// namedPackages returns the digests that orders name anywhere. It reads a shared part once, and decodes nothing, so it
// also finds the packages in the orders of a later release.
func (h *Hub) namedPackages(ctx context.Context, orders []*order) (map[images.Digest]bool, error) {
	named := map[images.Digest]bool{}
	scan := func(text []byte) {
		for _, mention := range packageMention.FindAll(text, -1) {
			named[images.Digest(mention[1:])] = true
		}
	}
	parts := partUses{}
	for _, o := range orders {
		scan(o.Document)
		parts.add(o)
	}
	for digest := range parts {
		content, err := h.parts.read(ctx, digest)
		if err != nil {
			return nil, err
		}
		scan(content)
	}
	return named, nil
}
