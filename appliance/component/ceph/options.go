package ceph

import (
	"context"
	"fmt"
	"maps"
	"strconv"
)

// options returns the options that depend on the replica count. They are stored in the monitor's configuration
// database, which running daemons follow; a change of ceph.conf would restart every daemon. An earlier release sets
// them in ceph.conf, which takes precedence after a rollback.
func (p plan) options() map[string]string {
	return map[string]string{
		"osd_pool_default_size":          strconv.Itoa(p.spec.Copies),
		"osd_pool_default_min_size":      strconv.Itoa(minSize(p.spec.Copies)),
		"mon_allow_pool_size_one":        strconv.FormatBool(p.spec.Copies == 1),
		"mon_warn_on_pool_no_redundancy": strconv.FormatBool(p.spec.Copies > 1),
	}
}

// outdatedOptions returns the options that have another value in the cluster. Each query starts a Python process, so
// the cluster is not queried again once all were correct.
func (b *reconciler) outdatedOptions(ctx context.Context) (map[string]string, error) {
	outdated := b.options()
	b.mu.Lock()
	verified := maps.Equal(b.verified, outdated)
	b.mu.Unlock()
	if verified {
		return nil, nil
	}
	var dump []struct{ Section, Mask, Name, Value string }
	if err := b.query(ctx, &dump, "config", "dump"); err != nil {
		return nil, err
	}
	for _, o := range dump {
		if o.Section == "global" && o.Mask == "" && outdated[o.Name] == o.Value {
			delete(outdated, o.Name)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.verified = nil; len(outdated) == 0 {
		b.verified = b.options()
	}
	return outdated, nil
}

func (b *reconciler) hasOptions(ctx context.Context) error {
	outdated, err := b.outdatedOptions(ctx)
	if len(outdated) > 0 {
		return fmt.Errorf("option %s is not set yet", sorted(outdated)[0])
	}
	return err
}

func (b *reconciler) setOptions(ctx context.Context) error {
	outdated, err := b.outdatedOptions(ctx)
	if err != nil {
		return err
	}
	for _, name := range sorted(outdated) {
		if _, err := b.ceph(ctx, nil, "config", "set", "global", name, outdated[name]); err != nil {
			return err
		}
	}
	return nil
}
