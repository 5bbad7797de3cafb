package hubtest

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack"
	"roost/appliance/fleet"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/depot"
)

// installation is the simulated Helm release of an application.
type installation struct {
	entry  spec.Application // the entry that runs
	tried  spec.Application // the entry that has failed, while the configuration has it
	status api.Application
}

type applications struct{ *Site }

func (s applications) Package(_ context.Context, digest images.Digest) (*pack.Package, error) {
	if p := s.State().Packages[digest]; p != nil {
		return p, nil
	}
	return nil, api.NotFound.Errorf("the site's registry does not have the package")
}

// Copy reads the documents and the chart of a package, but no layers.
func (s applications) Copy(
	ctx context.Context, _ fleet.Actor, ref pack.Ref, from pack.Source, _ func(done, total int64),
) error {
	if s.State().RegistryFull {
		return api.Conflict.Errorf("cannot copy package %s: the site's registry is full", ref)
	}
	p, err := pack.Read(ctx, from, ref)
	if errors.Is(err, depot.ErrNotFound) {
		return api.NotFound.Wrap(err)
	} else if err != nil {
		return err
	}
	chart := from.Blob(ctx, ref.Repository(), pack.Blob{Digest: p.Chart.Blob, Size: p.Chart.Size}, 0)
	defer chart.Close()
	if _, err := io.Copy(io.Discard, chart); err != nil {
		return err
	}
	s.AddPackage(p)
	return nil
}

// AddPackage puts a package into the site's registry.
func (s *Site) AddPackage(p *pack.Package) {
	s.With(func(state *State) {
		packages := map[images.Digest]*pack.Package{p.Digest: p}
		maps.Copy(packages, state.Packages)
		state.Packages = packages
	})
}

// Applications reconciles the simulated applications with the configuration, and returns their states.
func (s *Site) Applications(context.Context) (*api.Applications, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	config := &s.state.Configs[len(s.state.Configs)-1]
	out := &api.Applications{Revision: config.Revision}
	next := map[string]installation{}
	for _, name := range slices.Sorted(maps.Keys(config.Applications)) {
		i := s.state.install(s.installed[name], config.Applications[name])
		i.status.Name = name
		next[name] = i
		out.Items = append(out.Items, i.status)
	}
	s.installed = next
	return out, nil
}

// install returns an installation after it has tried an entry.
func (s *State) install(i installation, entry spec.Application) installation {
	if entry.Equal(i.tried) {
		return i
	}
	ref, _ := pack.ParseRef(entry.Package) // the configuration is valid
	p := s.Packages[ref.Digest]
	i.tried = spec.Application{}
	i.status.Desired = &api.ApplicationVersion{Package: entry.Package}
	i.status.Reason = ""
	if p == nil {
		i.status.State = api.ApplicationWaiting
		i.status.Reason = "the site's registry does not have its package"
		return i
	}
	i.status.Desired.Chart = p.Chart.Version
	switch fault := s.ChartFaults[p.Chart.Version]; {
	case entry.Equal(i.entry):
		i.status.State = api.ApplicationReady
	case fault == Hangs:
		i.status.State = api.ApplicationInstalling
	case fault != "":
		i.tried = entry
		i.status.State = api.ApplicationFailed
		i.status.Reason = "it was not ready within " + entry.TimeLimit().String()
		i.status.Failure = &api.ApplicationFailure{
			Version: *i.status.Desired, Reason: i.status.Reason,
			Events: []string{"pod/web: Unhealthy: " + string(fault)},
		}
	default:
		i.entry = entry
		i.status = api.Application{State: api.ApplicationReady, Desired: i.status.Desired, Running: i.status.Desired}
	}
	return i
}
