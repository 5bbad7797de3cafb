package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"roost/appliance/component"
)

// versionFile says with which version the control plane of this host worked last.
const versionFile = "version"

// version is that of Kubernetes in the running release; empty where the release does not say it.
func (h *Host) version() string {
	for _, c := range h.Image {
		if c.Name == name {
			return c.Version
		}
	}
	return ""
}

// follows is the step that this control plane may take over what the one before left. It comes before the API server
// starts: on trial, the machine then returns to the release before with the store untouched.
func (b *bringUp) follows() component.Step {
	fact := func(context.Context) error {
		last, err := b.Keys.Read(versionFile)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return mayFollow(string(last), b.version())
	}
	return component.Step{Name: "version", Check: fact, Apply: fact, Permanent: true}
}

// noted is the step that the version which works is on record.
func (b *bringUp) noted() component.Step {
	return component.Step{
		Name: "version record",
		Check: func(context.Context) error {
			if last := string(b.read(versionFile)); last != b.version() {
				return fmt.Errorf("recorded version is %q, running is %q", last, b.version())
			}
			return nil
		},
		Apply: func(context.Context) error { return b.Keys.Write(versionFile, []byte(b.version())) },
	}
}

// mayFollow refuses a version that is more than one minor away from the last: API servers must not skip one, not even
// a single one (Kubernetes' version skew policy), because what is stored is only promised to be understood from one
// minor to the next. One minor back is how a release is left. What has no version is not judged.
func mayFollow(last, next string) error {
	from, err := minor(last)
	to, wrong := minor(next)
	if err != nil || wrong != nil || from-to <= 1 && to-from <= 1 {
		return nil
	}
	between := from + 1
	if to < from {
		between = from - 1
	}
	return fmt.Errorf("cannot change Kubernetes from %s to %s: first install a release with 1.%d", last, next, between)
}

// minor reads 37 from 1.37.1.
func minor(version string) (int, error) {
	rest, found := strings.CutPrefix(version, "1.")
	if !found {
		return 0, fmt.Errorf("%q is not a version of Kubernetes", version)
	}
	text, _, _ := strings.Cut(rest, ".")
	return strconv.Atoi(text)
}
