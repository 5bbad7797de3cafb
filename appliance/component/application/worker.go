package application

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/application/helm"
	"roost/appliance/component/registry/pack"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// Registry is the site's registry.
type Registry interface {
	Package(context.Context, images.Digest) (*pack.Package, error)
	OpenChart(context.Context, *pack.Package) (io.ReadCloser, error)
	TagImages(context.Context, store.Actor, *pack.Package) error
}

// target is an application with one of its entries.
type target struct {
	name string
	*spec.Application
}

func (t target) namespace() string { return t.NamespaceOf(t.name) }

// cluster is the effects on Kubernetes. Each may run twice.
type cluster interface {
	release(context.Context, target) (release, error)
	// prepare creates the namespace and Helm's rights, and protects existing claims. It may return a [refusal].
	prepare(ctx context.Context, t target, security string) error
	// snapshot returns the claims that have a complete snapshot with an ID. It may return a [refusal].
	snapshot(ctx context.Context, t target, id string) (claims []string, err error)
	pruneSnapshots(ctx context.Context, t target, keep []snapshot) error
	// writeSecrets replaces the Secrets of a former entry, which may be nil.
	writeSecrets(ctx context.Context, t target, former *spec.Application) error
	helm(ctx context.Context, t target, job *helm.Job, chart io.Reader) error
	events(ctx context.Context, t target, since time.Time) []string
	// clearAway removes what a failed version has left running. It fails while that needs more time.
	clearAway(context.Context, target) error
	unbind(context.Context, target) error
	planRestore(ctx context.Context, t target, from *snapshot, security string) (*restore, error)
	restore(context.Context, target, *restore) error
	// unready returns why a release does not serve as it should, or "".
	unready(context.Context, target) (string, error)
}

// refusal is a reason for which a version cannot be installed. Any other error ends by itself.
type refusal struct{ error }

func refuse(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

// isFinal reports whether an error is a refusal, or a failure of Helm.
func isFinal(err error) bool {
	return errors.As(err, new(refusal)) || errors.As(err, new(*helm.FailedError))
}

// worker performs the steps of one application. After an error, another worker must take over, with a new token.
type worker struct {
	name     string
	token    string
	cluster  cluster
	registry Registry
	now      func() time.Time
}

// perform performs a step, and returns the record to store, or nil to delete it.
func (w *worker) perform(ctx context.Context, s step, r record, f *facts) (_ *record, err error) {
	switch s {
	case stepHold:
		err = errors.New(f.hold)
	case stepDiscard:
		r.Snapshots = nil
		r.Restore = nil
	case stepUnblock:
		r = r.unblocked()
	case stepBegin:
		r, err = w.begin(ctx, r, f)
	case stepAbandon:
		r.Attempt = nil
	case stepPrepare:
		r, err = w.prepare(ctx, r, f)
	case stepApply:
		r, err = w.apply(ctx, r)
	case stepRecover:
		r, err = w.recover(ctx, r)
	case stepRevert:
		r, err = w.revert(ctx, r)
	case stepRestore:
		r, err = w.restore(ctx, r, f)
	case stepCondemn:
		r.Removing = true
	case stepRemove:
		return nil, w.remove(ctx, w.target(r.installed()))
	case stepForget:
		return nil, nil
	}
	return &r, err
}

func (w *worker) target(v *version) target { return target{w.name, &v.Entry} }

func (w *worker) packageOf(ctx context.Context, v *version) (*pack.Package, error) {
	ref, err := pack.ParseRef(v.Entry.Package)
	if err != nil {
		return nil, refusal{err}
	}
	return w.registry.Package(ctx, ref.Digest)
}

// failIfRefused turns a refusal into the failure of a version.
func (w *worker) failIfRefused(r record, v *version, err error) (record, error) {
	if !isFinal(err) {
		return r, err
	}
	return r.failed(w.failure(&r, v, err.Error(), nil)), nil
}

func (w *worker) begin(ctx context.Context, r record, f *facts) (record, error) {
	v := version{Entry: *f.entry, Revision: f.revision}
	if err := w.checkSuccession(r.installed(), &v); err != nil {
		return w.failIfRefused(r, &v, err)
	}
	p, err := w.packageOf(ctx, &v)
	if err != nil {
		return w.failIfRefused(r, &v, err)
	}
	v.Chart = p.Chart.Version
	v.AppVersion = p.Chart.AppVersion
	if r.Running != nil {
		v.Secrets = r.Running.Secrets
		if !reflect.DeepEqual(r.Running.Entry.Secrets, v.Entry.Secrets) {
			v.Secrets++
		}
	}
	r.Since = w.now()
	r.Attempt = &attempt{Version: v, Phase: preparing, Began: r.Since}
	return r, nil
}

// checkSuccession refuses a version that cannot follow the installed one, which may be nil.
func (w *worker) checkSuccession(have, next *version) error {
	if have == nil {
		return nil
	}
	if err := have.Entry.CheckSuccessor(w.name, &next.Entry); err != nil {
		return refusal{err}
	}
	return nil
}

func (w *worker) prepare(ctx context.Context, r record, f *facts) (record, error) {
	v := &r.Attempt.Version
	t := w.target(v)
	before, err := w.cluster.release(ctx, t)
	if err == nil && before.Last > 0 && r.installed() == nil && !t.Adopt {
		err = refuse("somebody has installed a Helm release %s in the namespace %s; set adopt to take it over",
			t.name, t.namespace())
	}
	if err == nil {
		err = w.cluster.prepare(ctx, t, f.security)
	}
	if err == nil && r.installed() == nil {
		r.Origin = v.Revision
		r.Adopted = before.Last > 0
	}
	if err == nil && before.Last > 0 && r.Restore == nil {
		r.Emptied = f.emptied
		r, err = w.snapshot(ctx, r)
	}
	if err != nil {
		return w.failIfRefused(r, v, err)
	}
	return r.inPhase(applying, func(a *attempt) {
		a.Worker = w.token
		a.Before = before
	}), nil
}

func (w *worker) snapshot(ctx context.Context, r record) (_ record, err error) {
	t := w.target(&r.Attempt.Version)
	s := snapshot{Before: r.Attempt.Version.Entry.Package}
	s.Time = r.Attempt.Began
	s.ID = s.Time.UTC().Format("20060102-150405")
	if r.Running != nil {
		s.Package = r.Running.Entry.Package
		s.Running = r.Running.Revision
	}
	// The stored record decides, so that none of its snapshots is missing after an interruption.
	if err := w.cluster.pruneSnapshots(ctx, t, append([]snapshot{s}, r.Snapshots...)); err != nil {
		return r, err
	}
	s.Claims, err = w.cluster.snapshot(ctx, t, s.ID)
	if err == nil && len(s.Claims) > 0 {
		r.Snapshots = snapshotsAfter(r.Snapshots, s)
	}
	return r, err
}

func (w *worker) apply(ctx context.Context, r record) (record, error) {
	v := &r.Attempt.Version
	t := w.target(v)
	var err error
	if len(r.Snapshots) > 0 { // those of a removed application remain until there are newer ones
		err = w.cluster.pruneSnapshots(ctx, t, r.Snapshots)
	}
	if err == nil {
		err = w.cluster.writeSecrets(ctx, t, entryOf(r.Running))
	}
	if err == nil {
		err = w.upgrade(ctx, v, r.Restore != nil)
	}
	if err == nil {
		return r.committed(w.now()), nil
	}
	if !isFinal(err) {
		return r, err
	}
	if _, err := w.cluster.release(ctx, t); err != nil { // an outage of Kubernetes is an interruption
		return r, err
	}
	return r.failed(w.failure(&r, v, err.Error(), w.cluster.events(ctx, t, r.Attempt.Began))), nil
}

func entryOf(v *version) *spec.Application {
	if v == nil {
		return nil
	}
	return &v.Entry
}

// upgrade runs Helm. Before a restore, the version cannot become ready yet, and its hooks must not migrate the data.
func (w *worker) upgrade(ctx context.Context, v *version, beforeRestore bool) error {
	t := w.target(v)
	p, err := w.packageOf(ctx, v)
	if err == nil {
		err = w.tagImages(ctx, v)
	}
	if err != nil {
		return err
	}
	chart, err := w.registry.OpenChart(ctx, p)
	if err != nil {
		return err
	}
	defer chart.Close()
	rules := helm.Rules{Release: t.name, Namespace: t.namespace(), Secrets: v.Secrets}
	rules.Images = map[string]images.Digest{}
	for _, i := range p.Images {
		rules.Images[i.Name] = i.Digest
	}
	job := &helm.Job{Action: helm.Upgrade, Timeout: t.TimeLimit(), Values: t.HelmValues(), Rules: rules}
	job.NoHooks = beforeRestore
	job.NoWait = beforeRestore
	return w.cluster.helm(ctx, t, job, chart)
}

// tagImages serves the extra images of a clusterWide version under their tags.
func (w *worker) tagImages(ctx context.Context, v *version) error {
	if !v.Entry.ClusterWide {
		return nil
	}
	p, err := w.packageOf(ctx, v)
	if err != nil {
		return err
	}
	if err = w.registry.TagImages(ctx, actor(), p); api.Conflict.In(err) { // an admin's image has the tag
		return refusal{err}
	}
	return err
}

func (w *worker) recover(ctx context.Context, r record) (record, error) {
	a := r.Attempt
	t := w.target(&a.Version)
	now, err := w.cluster.release(ctx, t)
	switch {
	case err != nil:
		return r, err
	case now.Last > a.Before.Last && now.Deployed == now.Last: // Helm has finished
		return r.committed(w.now()), nil
	case a.Second:
		const reason = "its installation was interrupted twice, such as by a restart of the controller or of Kubernetes"
		return r.failed(w.failure(&r, &a.Version, reason, w.cluster.events(ctx, t, a.Began))), nil
	}
	return r.inPhase(reverting, func(a *attempt) { a.Again = true }), nil
}

func (w *worker) revert(ctx context.Context, r record) (record, error) {
	a := r.Attempt
	err := w.undo(ctx, &r)
	if err != nil && !isFinal(err) {
		return r, err
	}
	r.Since = w.now()
	switch {
	case err != nil:
		return w.revertFailed(r, err), nil
	case a.Before.Last == 0: // it has no release, even if it once had one
		r.Running = nil
		r.Dirty = nil
	}
	r.Attempt = nil
	if a.Again {
		r.Attempt = &attempt{Version: a.Version, Phase: preparing, Began: a.Began, Second: true}
	}
	return r, nil
}

// revertFailed ends an attempt that Helm could not undo.
func (w *worker) revertFailed(r record, err error) record {
	a := r.Attempt
	reason := "its installation was interrupted"
	var events []string
	if !a.Again {
		reason = api.Sanitize(r.Failure.Reason, maxReason/2)
		events = r.Failure.Events
	}
	if r.installed() != nil || a.Before.Last == 0 { // a release that was to be adopted remains its owner's
		r.Dirty = &a.Version
	}
	return r.failed(w.failure(&r, &a.Version, fmt.Sprintf("%s; the rollback has failed too: %v", reason, err), events))
}

// undo returns the Secrets and the release to their state before the attempt.
func (w *worker) undo(ctx context.Context, r *record) error {
	a := r.Attempt
	t := w.target(&a.Version)
	if r.Running != nil {
		if err := w.cluster.writeSecrets(ctx, w.target(r.Running), t.Application); err != nil {
			return err
		}
		if err := w.tagImages(ctx, r.Running); err != nil && !api.NotFound.In(err) && !isFinal(err) {
			return err
		}
	}
	now, err := w.cluster.release(ctx, t)
	switch {
	case err != nil:
		return err
	case now.Last <= a.Before.Last: // Helm has changed nothing, or has already uninstalled
	case a.Before.Last == 0:
		err = w.runHelm(ctx, t, helm.Job{Action: helm.Uninstall, Timeout: t.TimeLimit(), NoHooks: true})
	default:
		revision := cmp.Or(a.Before.Deployed, a.Before.Last)
		err = w.runHelm(ctx, t, helm.Job{Action: helm.Rollback, Timeout: rollbackTimeout, Revision: revision})
	}
	if clearErr := w.cluster.clearAway(ctx, t); clearErr != nil {
		return clearErr
	}
	return err
}

// rollbackTimeout is the time for the hooks of a rollback, after which it is repeated without them.
const rollbackTimeout = 30 * time.Second

// runHelm runs a job that a failing hook must not prevent.
func (w *worker) runHelm(ctx context.Context, t target, job helm.Job) error {
	err := w.cluster.helm(ctx, t, &job, nil)
	if !isFinal(err) || job.NoHooks {
		return err
	}
	job.NoHooks = true
	job.Timeout = max(job.Timeout, t.TimeLimit())
	return w.cluster.helm(ctx, t, &job, nil)
}

func (w *worker) remove(ctx context.Context, t target) error {
	now, err := w.cluster.release(ctx, t)
	if err == nil && now.Last > 0 {
		err = w.runHelm(ctx, t, helm.Job{Action: helm.Uninstall, Timeout: t.TimeLimit()})
	}
	if err != nil {
		return err
	}
	return w.cluster.unbind(ctx, t)
}

func (w *worker) restore(ctx context.Context, r record, f *facts) (_ record, err error) {
	asked := r.Restore
	r.Restore = nil
	switch {
	case !r.readsData(asked.Package):
		err = refuse("the site could not install %s, whose data they have", asked.Package)
	case asked.Claims == nil:
		r.Restore, err = w.cluster.planRestore(ctx, w.target(r.Running), r.snapshot(asked.ID), f.security)
	default:
		err = w.cluster.restore(ctx, w.target(r.Running), asked)
	}
	if isFinal(err) {
		r.RestoreError = api.Sanitize(err.Error(), maxReason)
		return r, nil
	}
	return r, err
}
