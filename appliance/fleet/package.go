package fleet

import (
	"context"
	"errors"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack"
	"roost/appliance/fleet/link"
	"roost/images"
	"roost/images/depot"
	"roost/images/sleep"
)

// Packages is the site's registry.
type Packages interface {
	// Package returns an error of kind NotFound unless the site has the entire package.
	Package(context.Context, images.Digest) (*pack.Package, error)
	// Copy copies and verifies what the site does not have of a package. The error is of kind NotFound if
	// the source does not have it, and of kind Invalid if it is malformed.
	Copy(ctx context.Context, by Actor, ref pack.Ref, from pack.Source, progress func(done, total int64)) error
}

// missingPackages returns those of the packages that the site does not have completely.
func (m *Manager) missingPackages(ctx context.Context, packages []string) (missing []pack.Ref, err error) {
	for _, text := range packages {
		ref, err := pack.ParseRef(text)
		if err != nil {
			return nil, api.Invalid.Wrap(err)
		}
		if _, err := m.config.Packages.Package(ctx, ref.Digest); api.NotFound.In(err) {
			missing = append(missing, ref)
		} else if err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// requirePackages refuses an order from a file unless the site has its packages.
func (m *Manager) requirePackages(ctx context.Context, packages []string) error {
	missing, err := m.missingPackages(ctx, packages)
	if err != nil || len(missing) == 0 {
		return err
	}
	return &api.Problem{
		Kind: api.Conflict, Detail: fmt.Sprintf("cannot accept order: the site needs the packages %s", missing),
		Hint: "send their files with roost app push, and repeat this command",
	}
}

// stagePackages copies the packages of a task, and reports whether any was missing.
func (m *Manager) stagePackages(ctx context.Context, r *Record, task *api.Task, packages []string) (bool, error) {
	missing, err := m.missingPackages(ctx, packages)
	if err == nil {
		err = m.copyPackages(ctx, r, missing, func(percent int) {
			percent -= percent % 10 // each report crosses the same uplink
			m.setStatus(&m.order, api.TaskStatus{ID: task.ID, State: api.TaskStaging, Copied: percent})
		})
	}
	if api.Invalid.In(err) {
		return false, refusalError{err}
	}
	return len(missing) > 0, err
}

// copyPackages copies packages from the hub. Each has an equal share of the progress.
func (m *Manager) copyPackages(ctx context.Context, r *Record, missing []pack.Ref, progress func(percent int)) error {
	if len(missing) == 0 {
		return nil
	}
	select {
	case m.copying <- struct{}{}:
		defer func() { <-m.copying }()
	default:
		return api.Busy.Errorf("the site is copying another package")
	}
	s := m.linked()
	if s == nil {
		return errNoLink
	}
	bulk := link.NewClient(s.config)
	defer bulk.Close()
	rate, _ := r.Rate.Bytes() // validated when it was stored
	from, err := depot.Open(ctx, "docker://"+link.Host,
		depot.Options{Transport: bulk.Transport(), Rate: func() int64 { return rate }})
	if err != nil {
		return err
	}
	defer from.Close()
	for i, ref := range missing {
		err := m.config.Packages.Copy(ctx, hub(), ref, from, func(done, total int64) {
			progress((100*i + int(100*done/max(total, 1))) / len(missing))
		})
		if api.NotFound.In(err) {
			return api.NotFound.Errorf("the hub does not have the package %s; send it with roost app push", ref)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// keepPackages copies the packages of the configuration that the site does not have, as after a restore without its
// data. The state of each application shows that it waits, so a failure is not logged.
func (m *Manager) keepPackages(ctx context.Context) {
	backoff := sleep.Backoff{First: m.config.Timing.Retry, Max: 20 * m.config.Timing.Retry}
	for failures := 0; backoff.Wait(ctx, failures); {
		failures++
		if m.copyAwaited(ctx) == nil {
			failures = 0
		}
	}
}

// copyAwaited copies the packages of the applications that wait.
func (m *Manager) copyAwaited(ctx context.Context) error {
	r, err := m.load(ctx)
	if err != nil || !r.Allows(api.AllowConfigure) || m.linked() == nil {
		return err
	}
	list, err := m.config.Applications(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, a := range list.Items {
		if a.State != api.ApplicationWaiting || a.Desired == nil {
			continue
		}
		missing, err := m.missingPackages(ctx, []string{a.Desired.Package})
		if err == nil {
			err = m.copyPackages(ctx, r, missing, func(int) {})
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
