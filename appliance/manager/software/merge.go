package software

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Merge copies releases, their keys and the update history from the current store into a restored one, because a
// restore changes neither the depot nor the hosts' software. The release for new machines reverts to the backup's
// choice only if the site still has that release and no host runs the current choice.
func Merge(ctx context.Context, restored *store.Store, current *store.Tx) (changes []api.RestoreChange, err error) {
	if err := restored.Replace(ctx, current, "release"); err != nil {
		return nil, err
	}
	if err := restored.Import(ctx, current, "update", "signing-key"); err != nil {
		return nil, err
	}
	now := store.Sites().Get(current, "site")
	inUse := slices.ContainsFunc(store.Hosts().Scan(current), func(h *api.Host) bool {
		return h.Software.Running != nil && h.Software.Running.Digest == now.Current
	})
	_, err = restored.Update(ctx, func(tx *store.Tx) error {
		changes = nil
		if u := store.Updates().Last(tx); u != nil && u.State != api.Done {
			changes = append(changes, api.RestoreChange{
				Kind: "site", Name: now.Name, Action: api.RestoreChanges, Detail: "update " + u.ID + " is aborted",
			})
		}
		former := store.Releases().Get(tx, string(store.Sites().Get(tx, "site").Current))
		if inUse || former == nil {
			store.SetCurrent(tx, now.Current)
		} else if former.Digest != now.Current {
			changes = append(changes, api.RestoreChange{
				Kind: "site", Name: now.Name, Action: api.RestoreChanges,
				Detail: "new machines get release " + former.Name + " " + string(former.Version),
			})
		}
		return nil
	})
	return changes, err
}
