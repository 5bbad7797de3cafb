package repository

import "context"

// IsDamaged reports whether a verification has found damage that no backup has repaired yet. Only then does
// [Repository.Save] open a file of a [Tree] again by itself.
func (r *Repository) IsDamaged(ctx context.Context) (bool, error) {
	d, err := r.loadDamage(ctx)
	return err == nil && len(d.manifests) > 0, err
}
