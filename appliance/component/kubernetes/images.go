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
func (a *Agent) container(name string) (string, error) {
	for _, c := range a.Image {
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
func (r *reconciler) hasImages(ctx context.Context) error {
	started, err := r.Machine.UnitStarted(ctx, "containerd.service")
	if err != nil {
		return err
	}
	return r.throttle.Check("images", started.String(), r.Now, func() error { return r.findImages(ctx) })
}

func (r *reconciler) findImages(ctx context.Context) error {
	have, err := r.Machine.Containers(ctx)
	if err != nil {
		return err
	}
	for _, image := range r.containers() {
		if !slices.Contains(have, image) {
			return fmt.Errorf("the container runtime has not imported %s yet", image)
		}
	}
	if err := r.unpinImages(ctx, have); err != nil { // pods can run regardless
		r.Log.Warn("cannot unpin the container images of earlier releases", "error", err)
	}
	return nil
}

// slotImagesFile holds [slotImages].
const slotImagesFile = "images.json"

// slotImages records the container images of the last two releases that ran on this host, which are in its two slots.
type slotImages struct {
	RootHash string   `json:"rootHash"` // root hash of the release that ran last
	Current  []string `json:"current"`
	Previous []string `json:"previous"`
}

// unpinImages unpins the images that neither slot has. Those of the other slot stay pinned, because pods use them until
// their workloads are updated. Without a record, any pinned image may belong to the other slot.
func (r *reconciler) unpinImages(ctx context.Context, pinned []string) error {
	slots := slotImages{Current: slices.Clone(pinned)}
	found, err := durable.ReadJSON(r.Keys.Read, slotImagesFile, &slots)
	if !found || err != nil || slots.RootHash != r.RootHash {
		slots = slotImages{RootHash: r.RootHash, Current: r.containers(), Previous: slots.Current}
		text, _ := json.Marshal(slots) // it has only strings
		if err := r.Keys.Write(slotImagesFile, text); err != nil {
			return err
		}
	}
	return r.Machine.UnpinContainers(ctx, slices.DeleteFunc(slices.Clone(pinned), func(name string) bool {
		return slices.Contains(slots.Current, name) || slices.Contains(slots.Previous, name)
	}))
}

// containers returns the names of the release's container images.
func (a *Agent) containers() (names []string) {
	for _, c := range a.Image {
		names = append(names, c.Containers...)
	}
	return names
}

func (r *reconciler) importImages(ctx context.Context) error {
	archives, err := filepath.Glob(r.path(images.ContainersPath + "/*"))
	if err != nil {
		return err
	}
	return r.Machine.ImportContainers(ctx, archives, r.containers())
}
