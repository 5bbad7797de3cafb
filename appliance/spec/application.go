package spec

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Application is a Helm chart that the site installs from a package, and rolls back if it does not become ready.
type Application struct {
	// Package is the chart with its images, as NAME@DIGEST. roost app pack prints it.
	Package string `json:"package" example:"feeds@sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"`
	// Namespace is the Kubernetes namespace, which the site creates. If empty, it is the application's name. It cannot
	// be changed.
	Namespace string `json:"namespace,omitempty" example:"shop"`
	// Values override the values of the chart. Every role can read them, so passwords belong in secretValues or
	// secrets.
	Values Values `json:"values,omitempty" example:"{replicas: 2}"`
	// Unset removes default values of the chart, as null does in Helm. Each is a path of names separated by dots.
	Unset []string `json:"unset,omitempty" example:"[resources.limits]"`
	// SecretValues are further values of the chart that are never shown, by their paths of names separated by dots.
	SecretValues map[string]Secret `json:"secretValues,omitempty"`
	// Secrets are Kubernetes Secrets that the site creates in the namespace, by name and then by key. A change restarts
	// the application's pods.
	Secrets map[string]map[string]Secret `json:"secrets,omitempty"`
	// Timeout is the time for a version to run its hooks and to become ready, from 10s to 1h.
	Timeout string `json:"timeout,omitempty" default:"5m" example:"10m"`
	// Adopt lets the site take over a Helm release of the same name that somebody has installed by hand.
	Adopt bool `json:"adopt,omitempty"`
	// ClusterWide gives the chart the rights of a cluster admin, and makes its namespace privileged. Only an admin can
	// change such an application.
	ClusterWide bool `json:"clusterWide,omitempty"`
}

// Limits of applications. The store keeps each of them in every retained revision of the configuration.
const (
	maxApplications     = 50
	maxApplicationBytes = 256 << 10 // of all, as JSON
	maxReleaseName      = 53        // Helm's limit
)

var (
	packageReference = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,127}@sha256:[0-9a-f]{64}$`)
	objectName       = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$`)
	secretKey        = regexp.MustCompile(`^[A-Za-z0-9._-]{1,253}$`)
)

// NamespaceOf returns the namespace of the application with the given name.
func (a *Application) NamespaceOf(name string) string { return cmp.Or(a.Namespace, name) }

// TimeLimit returns the timeout of a valid application.
func (a *Application) TimeLimit() time.Duration {
	if limit, err := time.ParseDuration(a.Timeout); err == nil {
		return limit
	}
	return 5 * time.Minute
}

func (s *SiteConfig) validateApplications() error {
	if len(s.Applications) == 0 {
		return nil
	}
	text, _ := json.Marshal(s.Applications) // they were decoded from JSON
	if len(s.Applications) > maxApplications || len(text) > maxApplicationBytes {
		return fmt.Errorf("cannot use %d applications of %d KiB: want at most %d, of %d KiB in all; move large values "+
			"into the chart", len(s.Applications), len(text)>>10, maxApplications, maxApplicationBytes>>10)
	}
	owners := map[string]string{} // applications by NAMESPACE/SECRET
	for _, name := range slices.Sorted(maps.Keys(s.Applications)) {
		a := s.Applications[name]
		if err := cmp.Or(a.Validate(name), s.checkSharedNamespace(name)); err != nil {
			return err
		}
		for _, secret := range slices.Sorted(maps.Keys(a.Secrets)) {
			key := a.NamespaceOf(name) + "/" + secret
			if owners[key] != "" {
				return fmt.Errorf("cannot use Secret %s in both %s and %s: declare it once", key, owners[key], name)
			}
			owners[key] = name
		}
	}
	return nil
}

// checkSharedNamespace refuses an application that could use the rights of another one.
func (s *SiteConfig) checkSharedNamespace(name string) error {
	a := s.Applications[name]
	for _, other := range slices.Sorted(maps.Keys(s.Applications)) {
		b := s.Applications[other]
		if b.ClusterWide && !a.ClusterWide && a.NamespaceOf(name) == b.NamespaceOf(other) {
			return fmt.Errorf("cannot use application %s: it shares its namespace with %s, which is clusterWide; "+
				"choose another namespace, or set clusterWide for both", name, other)
		}
	}
	return nil
}

// Validate checks the application with the given name. Its secrets may be omitted.
func (a *Application) Validate(name string) error {
	if name == "" || len(name) > maxReleaseName || CheckName(name) != nil {
		return fmt.Errorf("cannot use application %q: want a name of at most %d of a-z, 0-9 and inner hyphens",
			name, maxReleaseName)
	}
	if err := cmp.Or(a.validateFields(name), a.validateValues(), a.validateSecrets()); err != nil {
		return fmt.Errorf("cannot use application %s: %w", name, err)
	}
	return nil
}

func (a *Application) validateFields(name string) error {
	limit, err := time.ParseDuration(cmp.Or(a.Timeout, "5m"))
	switch namespace := a.NamespaceOf(name); {
	case !packageReference.MatchString(a.Package):
		return fmt.Errorf("its package is %q; want NAME@sha256:DIGEST, as roost app pack prints it", a.Package)
	case CheckName(namespace) != nil:
		return fmt.Errorf("its namespace is %q; want at most 63 of a-z, 0-9 and inner hyphens", namespace)
	case strings.HasPrefix(namespace, "kube-") && !a.ClusterWide:
		return fmt.Errorf("the namespace %s is reserved for Kubernetes; choose another, or set clusterWide", namespace)
	case err != nil || limit < 10*time.Second || limit > time.Hour:
		return fmt.Errorf("its timeout is %q; want 10s to 1h", a.Timeout)
	}
	return nil
}

func (a *Application) validateSecrets() error {
	for _, name := range slices.Sorted(maps.Keys(a.Secrets)) {
		if !objectName.MatchString(name) || strings.HasPrefix(name, "sh.helm.") {
			return fmt.Errorf("it has a Secret %q; want a name of a-z, 0-9, inner dots and hyphens that does not "+
				"begin with sh.helm", name)
		}
		for _, key := range slices.Sorted(maps.Keys(a.Secrets[name])) {
			if !secretKey.MatchString(key) || key == "." || strings.HasPrefix(key, "..") {
				return fmt.Errorf("its Secret %s has the key %q; want letters, digits, dots, hyphens and underscores",
					name, key)
			}
		}
	}
	return nil
}

// CheckSuccessor returns an error if Helm cannot upgrade the application with the given name to another entry.
func (a *Application) CheckSuccessor(name string, next *Application) error {
	switch {
	case a.NamespaceOf(name) != next.NamespaceOf(name):
		return fmt.Errorf("it cannot leave the namespace %s, which has its claims; remove the application first",
			a.NamespaceOf(name))
	case a.ClusterWide != next.ClusterWide: // a rollback would run one chart with the rights of the other
		return errors.New("it cannot change clusterWide while it is installed; remove the application first")
	}
	return nil
}

// adminOnlyApplication returns a changed application that is clusterWide before or after the change, or "".
func (s *SiteConfig) adminOnlyApplication(next *SiteConfig) string {
	for _, list := range []map[string]Application{s.Applications, next.Applications} {
		for _, name := range slices.Sorted(maps.Keys(list)) {
			if list[name].ClusterWide && !s.Applications[name].Equal(next.Applications[name]) {
				return "the clusterWide application " + name
			}
		}
	}
	return ""
}

// Equal reports whether two applications have the same settings.
func (a Application) Equal(other Application) bool {
	ours, _ := json.Marshal(a) // both were decoded from JSON
	theirs, _ := json.Marshal(other)
	return string(ours) == string(theirs)
}

// SameRelease reports whether two applications install the same. They may differ in how they are installed.
func (a Application) SameRelease(other Application) bool {
	a.Timeout = other.Timeout
	a.Adopt = other.Adopt
	a.Namespace = other.Namespace // it cannot change, but its default can be written out
	return a.Equal(other)
}
