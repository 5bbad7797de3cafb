package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"roost/images"
	"roost/images/durable"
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
	for _, image := range b.containers() {
		if !slices.Contains(have, image) {
			return fmt.Errorf("the container runtime has not imported %s yet", image)
		}
	}
	if err := b.unpinImages(ctx, have); err != nil { // pods can run regardless
		b.Log.Warn("cannot unpin the container images of earlier releases", "error", err)
	}
	return nil
}

// slotImagesFile holds [slotImages].
const slotImagesFile = "images.json"

// slotImages records the container images of the last two releases that ran on this host, which are in its two slots.
type slotImages struct {
	RootHash string   `json:"rootHash"` // of the release that ran last
	Current  []string `json:"current"`
	Previous []string `json:"previous"`
}

// unpinImages unpins the images that neither slot has. Those of the other slot stay pinned, because pods use them until
// their workloads are updated. Without a record, any pinned image may belong to the other slot.
func (b *reconciler) unpinImages(ctx context.Context, pinned []string) error {
	slots := slotImages{Current: slices.Clone(pinned)}
	found, err := durable.ReadJSON(b.Keys.Read, slotImagesFile, &slots)
	if !found || err != nil || slots.RootHash != b.RootHash {
		slots = slotImages{RootHash: b.RootHash, Current: b.containers(), Previous: slots.Current}
		text, _ := json.Marshal(slots) // it has only strings
		if err := b.Keys.Write(slotImagesFile, text); err != nil {
			return err
		}
	}
	return b.Machine.UnpinContainers(ctx, slices.DeleteFunc(slices.Clone(pinned), func(name string) bool {
		return slices.Contains(slots.Current, name) || slices.Contains(slots.Previous, name)
	}))
}

// containers returns the names of the release's container images.
func (h *Host) containers() (names []string) {
	for _, c := range h.Image {
		names = append(names, c.Containers...)
	}
	return names
}

func (b *reconciler) importImages(ctx context.Context) error {
	archives, err := filepath.Glob(b.path(images.ContainersPath + "/*"))
	if err != nil {
		return err
	}
	return b.Machine.ImportContainers(ctx, archives, b.containers())
}
