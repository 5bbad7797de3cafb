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

// versionFile records the last version with which this host's control plane ran.
const versionFile = "version"

// version returns the Kubernetes version of the running release; empty if the release does not declare it.
func (a *Agent) version() string {
	for _, c := range a.Image {
		if c.Name == name {
			return c.Version
		}
	}
	return ""
}

// versionSkewStep checks that this control plane can use the data of the previous one. It precedes the API server, so
// that a failed trial boot rolls back with the store untouched.
func (r *reconciler) versionSkewStep() component.Step {
	check := func(context.Context) error {
		last, err := r.Keys.Read(versionFile)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return checkVersionSkew(string(last), r.version())
	}
	return component.Step{Name: "version", Check: check, Apply: check, Permanent: true}
}

// recordVersionStep records the running version.
func (r *reconciler) recordVersionStep() component.Step {
	return component.Step{
		Name: "version record",
		Check: func(context.Context) error {
			if last := string(r.read(versionFile)); last != r.version() {
				return fmt.Errorf("recorded version is %q, running is %q", last, r.version())
			}
			return nil
		},
		Apply: func(context.Context) error { return r.Keys.Write(versionFile, []byte(r.version())) },
	}
}

// checkVersionSkew rejects a version that is more than one minor version from the last. API servers must not skip one,
// even in a single-instance cluster (Kubernetes version skew policy), because stored data is compatible only between
// adjacent minor versions. One minor version back is allowed, for rollbacks. Unknown versions are not checked.
func checkVersionSkew(last, next string) error {
	from, err := minor(last)
	to, nextErr := minor(next)
	if err != nil || nextErr != nil || from-to <= 1 && to-from <= 1 {
		return nil
	}
	between := from + 1
	if to < from {
		between = from - 1
	}
	return fmt.Errorf("cannot change Kubernetes from %s to %s: first install a release with 1.%d", last, next, between)
}

// minor returns the minor version, such as 37 for 1.37.1.
func minor(version string) (int, error) {
	rest, found := strings.CutPrefix(version, "1.")
	if !found {
		return 0, fmt.Errorf("%q is not a version of Kubernetes", version)
	}
	text, _, _ := strings.Cut(rest, ".")
	return strconv.Atoi(text)
}
