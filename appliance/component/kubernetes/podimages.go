package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
)

// imageUser is the part of a pod that refers to images.
type imageUser struct {
	Metadata kube.Meta `json:"metadata"`
	Spec     struct {
		Containers, InitContainers, EphemeralContainers []struct{ Image string }
		Volumes                                         []struct{ Image struct{ Reference string } }
	} `json:"spec"`
	Status struct {
		ContainerStatuses, InitContainerStatuses []struct{ ImageID string }
	} `json:"status"`
}

// PodImages returns the images that the cluster's pods name, and the digests that they run. It is for the site's
// control plane.
func PodImages(ctx context.Context, have component.Secrets, now time.Time) ([]string, error) {
	cluster, err := connectAs(userPolicy, have, now)
	if err != nil {
		return nil, fmt.Errorf("cannot list the images of pods: %w", err)
	}
	defer cluster.Close()
	return podImages(ctx, cluster)
}

func podImages(ctx context.Context, client *kube.Client) (names []string, err error) {
	pods, err := kube.ListByName(ctx, client, "/api/v1/pods", func(p *imageUser) kube.Meta { return p.Metadata })
	if err != nil {
		return nil, err
	}
	for _, p := range pods {
		for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers, p.Spec.EphemeralContainers) {
			names = append(names, c.Image)
		}
		for _, v := range p.Spec.Volumes {
			names = append(names, v.Image.Reference)
		}
		for _, c := range slices.Concat(p.Status.ContainerStatuses, p.Status.InitContainerStatuses) {
			names = append(names, c.ImageID)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" }), nil
}
