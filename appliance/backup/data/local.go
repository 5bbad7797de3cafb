package data

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/kubernetes/localvolume"
	"roost/appliance/spec"
)

const hostFile = "host" // name of the host that had the disks. frozen: backups contain it

// LocalCluster is the part of Kubernetes that restores local volumes; [kubernetes.Claims] implements it.
type LocalCluster interface {
	LocalHosts(context.Context) ([]localvolume.Host, error)
	Pin(context.Context, *kubernetes.Claim) error
}

func volumeOrder(c *kubernetes.Claim) storeOrder {
	return storeOrder{Kind: spec.DataClaim, ID: c.Handle, Size: c.Size}
}

// localStorage is that of the volumes on the disks of hosts.
func (r *run) localStorage() *claimStorage {
	return &claimStorage{
		save: func(ctx context.Context, c *kubernetes.Claim, to *worker.Item) error {
			switch h, found, err := r.findOnHost(ctx, c.Pinned, volumeOrder(c)); {
			case found.Missing:
				return errLostOnHost
			case err != nil || found.Size == 0: // no pod has used it yet
				return err
			default:
				to.Files[hostFile] = []byte(h.name)
				return r.saveFromHost(ctx, h, volumeOrder(c), to)
			}
		},
		isLost: func(ctx context.Context, c *kubernetes.Claim) (bool, error) {
			_, found, err := r.findOnHost(ctx, c.Pinned, volumeOrder(c))
			return found.Missing, err
		},
		restore: r.restoreLocalVolume,
		remove: func(ctx context.Context, c *kubernetes.Claim) error {
			h, err := r.lookUpHost(ctx, c.Pinned)
			if err == nil && h.id != "" {
				_, err = r.askStore(ctx, h, storeOrder{Kind: spec.DataClaim, ID: c.Handle, Action: actionDiscard})
			}
			return err
		},
	}
}

// restoreLocalVolume pins a volume to another host if its own has left the site, but only after that has the data.
func (r *run) restoreLocalVolume(ctx context.Context, c *kubernetes.Claim, b *api.DataBackup) error {
	if err := r.checkSize(c, b); err != nil {
		return err
	}
	h, err := r.lookUpHost(ctx, c.Pinned)
	if err == nil && h.id == "" {
		h, err = r.chooseHost(ctx, b, c.Size)
	}
	if err == nil {
		err = r.restoreToHost(ctx, h, volumeOrder(c), worker.Transfer{Backup: b.ID})
	}
	if err != nil || h.id == c.Pinned {
		return err
	}
	c.Pinned = h.id
	return r.config.LocalCluster.Pin(ctx, c)
}

// chooseHost returns the namesake of the host of a backup, or else the first with room. Both keep the volumes of a pod
// together.
func (r *run) chooseHost(ctx context.Context, b *api.DataBackup, size int64) (host, error) {
	name, err := r.readFile(b, hostFile)
	if err != nil {
		return host{}, err
	}
	all, err := r.config.LocalCluster.LocalHosts(ctx)
	if err != nil {
		return host{}, err
	}
	i := slices.IndexFunc(all, func(h localvolume.Host) bool { return h.Name == string(name) })
	if i < 0 {
		i = slices.IndexFunc(all, func(h localvolume.Host) bool { return h.Available >= size })
	}
	if i < 0 {
		return host{}, fmt.Errorf("no schedulable node has room for a local volume of %d MiB; see kubectl get nodes",
			size>>20)
	}
	h, err := r.lookUpHost(ctx, all[i].ID)
	if err == nil && h.id == "" {
		err = errors.New("the node " + all[i].Name + " is of a host that has just left the site; repeat the restore")
	}
	return h, err
}
