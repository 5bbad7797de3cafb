package control

import (
	"context"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/registry"
)

// registryModule creates this controller's part of the registry of container images.
func (c *Control) registryModule() module {
	config := registry.Config{
		Store: c.store, Dir: filepath.Join(c.config.Dir, "registry"), Host: c.config.hostID(), Egress: c.config.egress,
		Packages: c.applicationPackages, Now: c.config.Now, Log: c.config.Log,
	}
	if peers := c.config.peers; peers != nil {
		config.Self = peers.Self
		config.Peers = peers.Transport
	}
	if c.config.root != "" {
		config.InUse = c.podImages
	}
	if c.config.root != "/" { // the disk belongs to another computer, so only its free part counts
		config.Space = func() (size, free int64, err error) {
			free, err = freeSpace(c.config.Dir)
			return free, free, err
		}
	}
	c.images = registry.New(config)
	return module{runLocal: c.images.Run}
}

func (c *Control) podImages(ctx context.Context) ([]string, error) {
	secrets, err := c.components.Secrets(ctx, api.Kubernetes)
	if err != nil {
		return nil, err
	}
	return kubernetes.PodImages(ctx, secrets, time.Now())
}
