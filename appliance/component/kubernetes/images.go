package kubernetes

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"roost/images"
)

// container returns an image of the release, given the last element of its name.
func (h *Host) container(name string) (string, error) {
	for _, c := range h.Image {
		for _, image := range c.Containers {
			base, _, _ := strings.Cut(image[strings.LastIndex(image, "/")+1:], ":")
			if base == name {
				return image, nil
			}
		}
	}
	return "", fmt.Errorf("the running release has no container image %s", name)
}

// hasImages returns nil if the container runtime has all images of the release.
func (b *reconciler) hasImages(ctx context.Context) error {
	started, err := b.Machine.UnitStarted(ctx, "containerd.service")
	if err != nil {
		return err
	}
	return b.throttle.Check("images", started.String(), b.Now, func() error { return b.findImages(ctx) })
}

func (b *reconciler) findImages(ctx context.Context) error {
	have, err := b.Machine.Containers(ctx)
	if err != nil {
		return err
	}
	for _, c := range b.Image {
		for _, image := range c.Containers {
			if !slices.Contains(have, image) {
				return fmt.Errorf("the container runtime has not imported %s yet", image)
			}
		}
	}
	return nil
}

func (b *reconciler) importImages(ctx context.Context) error {
	archives, err := filepath.Glob(b.path(images.ContainersPath + "/*"))
	if err != nil {
		return err
	}
	var names []string
	for _, c := range b.Image {
		names = append(names, c.Containers...)
	}
	return b.Machine.ImportContainers(ctx, archives, names)
}
