package hub

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/database"
	"roost/appliance/hub/packagestore"
	"roost/appliance/manager/software"
	"roost/images"
	"roost/images/depot"
)

// release is the record of a release. It outlives the release in the depot, because hosts may still have that.
type release struct {
	api.ReleaseRef
	Size     int64     `json:"size"`
	Created  time.Time `json:"created"`
	Packages []item    `json:"packages,omitempty"` // empty if it has no SBOM
	// Level is nil if a hub of release 0.4 has stored the record, and the release has left the depot since.
	Level *images.Level `json:"level,omitempty"`

	inDepot bool
}

// releaseDepot is the hub's depot with its registry.
type releaseDepot struct {
	*depot.Depot
	path     string
	registry *depot.Registry
	packages *packagestore.Store
	incoming int64 // bytes of the running uploads of packages; guarded by the hub's mutex
	queue    chan api.DeltaRequest
	scratch  string                         // directory for the delta that is being made
	deltas   map[api.DeltaRequest]time.Time // end of the last attempt, or zero during it; guarded by the hub's mutex
}

// deltaPause is the time between attempts to make a delta. After a failure, sites download the full release meanwhile.
const deltaPause = 10 * time.Minute

func (h *Hub) releaseRoutes() []*route {
	return []*route{
		on(http.MethodGet, "/v1/releases", reader, "listReleases", h.listReleases).reads("after", "limit"),
		on(http.MethodDelete, "/v1/releases/{release}", admin, "removeRelease", h.removeRelease).
			audited("remove release").allGroups().withKey(),
		on(http.MethodGet, "/v1/packages", reader, "findPackages", h.findPackages).reads("q", "select"),
		on(http.MethodGet, "/v1/application-packages", reader, "listApplicationPackages", h.listApplicationPackages).
			reads("after", "limit").allGroups().withoutLock(),
		on(http.MethodDelete, "/v1/application-packages/{package}", admin, "removeApplicationPackage",
			h.removeApplicationPackage).audited("remove package").allGroups().withKey().withoutLock(),
		on(http.MethodPost, "/v1/link/deltas", member, "requestDelta", h.requestDelta),
	}
}

func (h *Hub) openDepot(ctx context.Context) (err error) {
	d := &releaseDepot{
		path: filepath.Join(h.config.Dir, "depot"), queue: make(chan api.DeltaRequest, 100),
		scratch: filepath.Join(h.config.Dir, "delta.tmp"), deltas: map[api.DeltaRequest]time.Time{},
	}
	if err := os.RemoveAll(d.scratch); err != nil { // a crash leaves files
		return err
	}
	d.Depot, err = depot.Open(ctx, "oci:"+d.path, depot.Options{Create: true})
	if err != nil {
		return err
	}
	d.packages = packagestore.New(d.Depot)
	h.depot = d
	d.registry, err = depot.NewRegistry(d.path, depot.RegistryConfig{
		Allow:   func(*http.Request, bool, string) error { return nil }, // serveRegistry has authorized it
		Arrived: func(ctx context.Context, _ images.Digest) error { return h.indexReleases(ctx) },
		Withdraw: func(context.Context, images.Digest, func() error) error {
			return errors.New("use roost fleet release remove")
		},
		Logger: h.config.Log,
	})
	if err != nil {
		return err
	}
	return h.indexReleases(ctx)
}

// sweep deletes data that belongs to no release or package.
func (d *releaseDepot) sweep() error {
	_, err := depot.Prune(d.path, 24*time.Hour)
	return err
}

// serveRegistry lets sites, readers and machines that an admin has called pull, admins push releases, and operators
// push the packages of applications. Sites verify each release with their own keys, and each package with its order.
func (h *Hub) serveRegistry(w http.ResponseWriter, r *http.Request) {
	c := &call{ctx: r.Context(), request: r, peer: peerOf(r)}
	need := &route{access: reader, keyOnly: true}
	ref, isPackage := parsePackagePush(r.URL.Path)
	switch isRead := r.Method == http.MethodGet || r.Method == http.MethodHead; {
	case isRead && c.peer.site != "":
		need.access = member
	case isRead:
	case isPackage && (ref.Digest == "" || r.Method == http.MethodPut):
		need.access = operator
		c.action = pushPackage
	default:
		need.access = admin
		need.global = true
		c.action = "push release"
	}
	h.mu.Lock()
	if m := h.machines[c.peer.key]; m != nil && len(m.callers) > 0 && c.action == "" {
		need.access = anyone
	}
	err := h.authorize(c, need)
	if err == nil && revealsPackages(c) {
		err = api.NotFound.Errorf("cannot find a package without its digest")
	}
	if err == nil && c.action == pushPackage && r.Method != http.MethodDelete {
		err = h.checkPackageSpace(r.ContentLength)
		if err == nil {
			h.depot.incoming += r.ContentLength
			defer h.endPackageUpload(r.ContentLength)
		}
	} else if err == nil && c.action != "" && r.Method != http.MethodDelete {
		err = h.checkSpace(max(r.ContentLength, 0))
	}
	if err == nil && c.action != "" && strings.Contains(r.URL.Path, "/manifests/") &&
		!strings.Contains(r.URL.Path, "sha256") {
		err = h.db.Write(c.ctx, h.audit(c, "registry"+strings.TrimPrefix(r.URL.Path, "/v2"), ""))
	}
	h.mu.Unlock()
	if err != nil {
		h.refuse(c, w, err)
		return
	}
	if c.action == pushPackage && ref.Digest != "" {
		h.putPackage(c, w, ref)
		return
	}
	h.depot.registry.ServeHTTP(w, r)
}

// indexReleases records the packages of the depot's new releases, and which releases the depot has.
func (h *Hub) indexReleases(ctx context.Context) error {
	entries, err := h.depot.List(ctx)
	if err != nil {
		return err
	}
	for _, e := range entries {
		h.mu.Lock()
		known := h.releases[e.Digest]
		h.mu.Unlock()
		if e.Err != nil || known != nil && len(known.Packages) > 0 && known.Level != nil {
			continue
		}
		r, err := h.describe(ctx, e.Digest)
		if err == nil {
			err = h.db.Write(ctx, database.Change{Table: database.Releases, ID: string(e.Digest), Value: r})
		}
		if err != nil {
			return err
		}
		h.mu.Lock()
		h.releases[e.Digest] = r
		h.mu.Unlock()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	entries, err = h.depot.List(ctx)
	if err != nil { // again, because another push may have ended meanwhile
		return err
	}
	for digest, r := range h.releases {
		r.inDepot = slices.ContainsFunc(entries, func(e depot.Entry) bool { return e.Digest == digest })
	}
	return nil
}

func (h *Hub) describe(ctx context.Context, digest images.Digest) (*release, error) {
	r, err := h.depot.Get(ctx, string(digest))
	if err != nil {
		return nil, err
	}
	described := software.Describe(r)
	out := &release{ReleaseRef: *described.Ref(), Size: described.Size, Created: described.Created}
	out.Level = new(described.BuiltBy())
	out.Packages, err = readItems(ctx, r)
	if err != nil && !errors.Is(err, depot.ErrNotFound) { // searches name the sites that have it
		h.config.Log.Warn("cannot read the SBOM of a release", "release", out.String(), "error", err)
	}
	return out, nil
}

// stocked returns the releases in the depot, by name and newest first.
func (h *Hub) stocked() (out []*release) {
	for _, r := range h.releases {
		if r.inDepot {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b *release) int { return compareReleases(a.ReleaseRef, b.ReleaseRef) })
	return out
}

func (h *Hub) listReleases(c *call, _ *nothing) (*api.HubPage[api.HubRelease], error) {
	counts := countReleases(h.matching(c.person, nil))
	return page(c, h.stocked(), func(r *release) api.HubRelease {
		level, _ := h.levelOf(&r.ReleaseRef)
		return api.HubRelease{
			ReleaseCount: api.ReleaseCount{ReleaseRef: r.ReleaseRef, Sites: counts[r.ReleaseRef]},
			Size:         r.Size, Created: r.Created, Packages: len(r.Packages), Level: level,
		}
	})
}

func (h *Hub) removeRelease(c *call, _ *nothing) (nothing, error) {
	name := c.request.PathValue("release")
	stocked := h.stocked()
	i := slices.IndexFunc(stocked, func(r *release) bool { return name == r.Name+":"+string(r.Version) })
	if i < 0 {
		return nothing{}, api.NotFound.Errorf(
			"cannot find release %.100q; want NAME:VERSION from roost fleet release list", name)
	}
	for _, r := range h.campaigns {
		if !r.Closed && slices.Contains(r.Releases, stocked[i].ReleaseRef) {
			return nothing{}, api.Conflict.Errorf("cannot remove release %s: campaign %s uses it; abort that first",
				name, r.ID)
		}
	}
	r, err := h.depot.Get(c.ctx, string(stocked[i].Digest))
	if err == nil {
		err = h.db.Write(c.ctx, h.audit(c, "release/"+name, ""))
	}
	if err == nil {
		err = h.depot.Remove(c.ctx, r)
	}
	stocked[i].inDepot = err != nil
	return nothing{}, err
}

// requestDelta returns an error of kind Busy until the hub has made a delta, or has found that it cannot.
func (h *Hub) requestDelta(c *call, in *api.DeltaRequest) (nothing, error) {
	target := h.releases[in.Release]
	base := h.releases[in.Base]
	task, _ := h.task(c.site, api.CampaignUpdate)
	if task == nil || target == nil || !slices.Contains(task.Releases, target.ReleaseRef) ||
		base == nil || !base.inDepot || base.Name != target.Name || base.Version.Compare(target.Version) >= 0 {
		return nothing{}, nil
	}
	ended, known := h.depot.deltas[*in]
	if !ended.IsZero() && h.config.Now().Sub(ended) < deltaPause {
		return nothing{}, nil
	}
	if !known || !ended.IsZero() {
		select {
		case h.depot.queue <- *in:
			h.depot.deltas[*in] = time.Time{}
		default:
		}
	}
	return nothing{}, api.Busy.Errorf("the hub is making the delta")
}

// makeDeltas makes the requested deltas one at a time, because each needs much memory and a CPU.
func (h *Hub) makeDeltas(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case request := <-h.depot.queue:
			if err := h.makeDelta(ctx, request); err != nil && ctx.Err() == nil {
				h.config.Log.Warn("cannot make a delta; sites download the full release", "error", err)
			}
			h.mu.Lock()
			h.depot.deltas[request] = h.config.Now()
			h.mu.Unlock()
		}
	}
}

func (h *Hub) makeDelta(ctx context.Context, request api.DeltaRequest) error {
	target, err := h.depot.Get(ctx, string(request.Release))
	if err != nil {
		return err
	}
	if has, err := target.HasDelta(ctx, request.Base); has || err != nil {
		return err
	}
	base, err := h.depot.Get(ctx, string(request.Base))
	if err != nil {
		return err
	}
	if err := errors.Join(h.checkSpace(base.Document.Root.Size), os.MkdirAll(h.depot.scratch, 0o700)); err != nil {
		return err
	}
	delta, err := depot.MakeDelta(ctx, base, target, depot.DeltaOptions{Dir: h.depot.scratch})
	if err != nil {
		return err
	}
	defer delta.Close()
	h.config.Log.Info("made a delta", "from", base.Document.Version, "to", target.Document.Version, "bytes",
		delta.Size())
	return delta.Attach(ctx, target)
}
