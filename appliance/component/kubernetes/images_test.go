package kubernetes

import (
	"context"
	"slices"
	"testing"

	"roost/images"
)

func (m *fakeMachine) UnpinContainers(_ context.Context, names []string) error {
	m.images = slices.DeleteFunc(slices.Clone(m.images), func(name string) bool { return slices.Contains(names, name) })
	return nil
}

func TestOnlyImagesOfBothSlotsStayPinned(t *testing.T) {
	h, m := newHost(t)
	m.images = []string{"app:0", "app:1"} // images of a release that never unpinned
	for _, boot := range []struct {
		what, version string
		want          []string
	}{
		{"the first update", "2", []string{"app:0", "app:1", "app:2"}},
		{"the second update", "3", []string{"app:2", "app:3"}},
		{"a restart", "3", []string{"app:2", "app:3"}},
		{"a rollback", "2", []string{"app:2", "app:3"}},
		{"an update that overwrites the failed release", "4", []string{"app:2", "app:4"}},
	} {
		h.RootHash = boot.version
		h.Image = []images.Component{{Name: "app", Containers: []string{"app:" + boot.version}}}
		r := &reconciler{Agent: h}
		if err := r.importImages(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := r.findImages(t.Context()); err != nil || !slices.Equal(m.images, boot.want) {
			t.Errorf("after %s, %q are pinned (%v), want %q", boot.what, m.images, err, boot.want)
		}
	}
}
