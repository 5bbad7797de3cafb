package spec

import (
	"cmp"
	"fmt"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Levels of the Pod Security Standards.
const (
	Privileged = "privileged"
	Baseline   = "baseline"
	Restricted = "restricted"
)

func validatePodSecurity(level string) error {
	if !slices.Contains([]string{"", Privileged, Baseline, Restricted}, level) {
		return fmt.Errorf("cannot use podSecurity %q of Kubernetes: want baseline, restricted or privileged", level)
	}
	return nil
}

// AdminOnly names a setting that differs between two configurations and through which its author could get the rights
// of a cluster's admin; empty if there is none. Either configuration may be nil.
func (k *Kubernetes) AdminOnly(next *Kubernetes) string {
	have := cmp.Or(k, &Kubernetes{})
	if next == nil { // the cluster's data remain, and it can be started again with other settings
		next = &Kubernetes{OIDC: have.OIDC, Registries: have.Registries}
	}
	// A mirror, or trust in another server, replaces the images of privileged pods.
	sources := func(k *Kubernetes) (list []Registry) {
		for _, r := range k.Registries {
			if r.Username, r.Password = "", ""; len(r.Mirrors) > 0 || r.Authority != "" || r.PlainHTTP {
				r.Mirrors = append([]string{}, r.Mirrors...) // nil and empty are the same
				list = append(list, r)
			}
		}
		return list
	}
	switch {
	case have.PodSecurity != next.PodSecurity:
		return "kubernetes.podSecurity"
	case !reflect.DeepEqual(have.OIDC, next.OIDC):
		return "kubernetes.oidc"
	case !reflect.DeepEqual(sources(have), sources(next)):
		return "the mirrors, authority or plainHTTP of kubernetes.registries"
	case next.Audit.logsBodies() && !reflect.DeepEqual(have.Audit, next.Audit):
		return "kubernetes.audit with the level Request or RequestResponse"
	}
	return ""
}

// logsBodies reports whether Secrets and the tokens of service accounts may get into the journal, which operators read.
func (a *ClusterAudit) logsBodies() bool {
	return a != nil && slices.ContainsFunc(a.Rules, func(r AuditRule) bool {
		return r.Level == "Request" || r.Level == "RequestResponse"
	})
}

// Kubelet is how the node agent of a host differs from what it does by itself. Names and units are those of its own
// configuration (kubelet.config.k8s.io/v1beta1).
type Kubelet struct {
	MaxPods              int    `json:"maxPods,omitempty"`              // pods on one host; 110 when 0
	ContainerLogMaxSize  string `json:"containerLogMaxSize,omitempty"`  // of one file; 10Mi when empty
	ContainerLogMaxFiles int    `json:"containerLogMaxFiles,omitempty"` // of one container; 5 when 0
	// For pods to end when the host goes down, the critical ones among them; 3m when empty.
	ShutdownGracePeriod string `json:"shutdownGracePeriod,omitempty"`
	// What pods leave free of the host, as a quantity or in percent: below it, pods are evicted. Signals that are left
	// out keep Roost's own thresholds.
	EvictionHard map[string]string `json:"evictionHard,omitempty"`
}

// MaxShutdownGrace is how long a machine that goes down waits for its pods at most.
const MaxShutdownGrace = 3 * time.Minute

// Grace is how long pods have to end when the host goes down.
func (k *Kubelet) Grace() time.Duration {
	if k != nil {
		if d, err := time.ParseDuration(k.ShutdownGracePeriod); err == nil {
			return d
		}
	}
	return MaxShutdownGrace
}

var (
	logSize         = regexp.MustCompile(`^[1-9][0-9]{0,5}(Ki|Mi|Gi)$`)
	evictionAmount  = regexp.MustCompile(`^([0-9]{1,9}(Ki|Mi|Gi|Ti)?|[0-9]{1,2}(\.[0-9]+)?%)$`)
	evictionSignals = []string{
		"imagefs.available", "imagefs.inodesFree", "memory.available", "nodefs.available", "nodefs.inodesFree",
		"pid.available",
	}
)

func (k *Kubelet) validate() error {
	if k == nil {
		return nil
	}
	fail := func(field string, value any, want string) error {
		return fmt.Errorf("cannot use %s %v of the kubelet: want %s", field, value, want)
	}
	if k.MaxPods < 0 || k.MaxPods > 250 {
		return fail("maxPods", k.MaxPods, "1 to 250, for each host has 254 addresses for pods")
	}
	if k.ContainerLogMaxSize != "" && !logSize.MatchString(k.ContainerLogMaxSize) {
		return fail("containerLogMaxSize", k.ContainerLogMaxSize, "a size such as 10Mi")
	}
	if k.ContainerLogMaxFiles != 0 && (k.ContainerLogMaxFiles < 2 || k.ContainerLogMaxFiles > 100) {
		return fail("containerLogMaxFiles", k.ContainerLogMaxFiles, "2 to 100")
	}
	if k.ShutdownGracePeriod != "" {
		d, err := time.ParseDuration(k.ShutdownGracePeriod)
		if err != nil || d < time.Second || d > MaxShutdownGrace {
			return fail("shutdownGracePeriod", k.ShutdownGracePeriod,
				"1s to 3m, for a machine that goes down waits no longer")
		}
	}
	for signal, amount := range k.EvictionHard {
		if !slices.Contains(evictionSignals, signal) {
			return fail("evictionHard", signal, "one of "+strings.Join(evictionSignals, ", "))
		}
		if !evictionAmount.MatchString(amount) {
			return fail("evictionHard", signal+": "+amount, "a quantity such as 200Mi, or a share such as 10%")
		}
	}
	return nil
}

// OIDC is whose tokens the API server takes besides certificates (OpenID Connect).
type OIDC struct {
	Issuer    string `json:"issuer"`              // its https URL, as in the tokens
	Client    string `json:"client"`              // id that the cluster has there; tokens must be for it
	Authority string `json:"authority,omitempty"` // certifies the issuer, PEM; public authorities when empty
	Username  string `json:"username,omitempty"`  // claim with the name of the user; sub when empty
	Groups    string `json:"groups,omitempty"`    // claim with their groups; groups when empty
	// Begins the names of users and groups in the cluster, so that none passes for another; oidc: when empty.
	Prefix string `json:"prefix,omitempty"`
}

// Defaults returns the issuer with what it leaves out filled in.
func (o OIDC) Defaults() OIDC {
	for _, d := range []struct {
		field *string
		value string
	}{{&o.Username, "sub"}, {&o.Groups, "groups"}, {&o.Prefix, "oidc:"}} {
		if *d.field == "" {
			*d.field = d.value
		}
	}
	return o
}

func (o *OIDC) validate() error {
	if o == nil {
		return nil
	}
	fail := func(why string) error { return fmt.Errorf("cannot use OIDC issuer %q: %s", o.Issuer, why) }
	u, err := url.Parse(o.Issuer)
	switch {
	case err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || strings.ContainsAny(o.Issuer, "?#"):
		return fail("want its https URL as in its tokens, for example https://login.example/realms/site")
	case o.Client == "" || !isPlain(o.Client):
		return fail("want the client, the id that this cluster has there")
	case o.Authority != "" && !areCertificates(o.Authority):
		return fail("authority must be certificates in PEM")
	case !isPlain(o.Username) || !isPlain(o.Groups) || !isPlain(o.Prefix):
		return fail("claims and prefix must have no control characters")
	case strings.HasPrefix(o.Prefix, "system:") || strings.HasPrefix(o.Prefix, "roost:"):
		return fail("the prefix " + o.Prefix + " is that of the cluster's own users; choose another")
	}
	return nil
}

// ClusterAudit is what the API server writes into the journal of the requests that it gets.
type ClusterAudit struct {
	// The first rule that a request matches decides. Without any, changes are noted and reads are not, nor what the
	// cluster does to itself.
	Rules []AuditRule `json:"rules,omitempty"`
}

// AuditRule is one of a policy of Kubernetes (audit.k8s.io/v1), by which an empty field matches everything.
type AuditRule struct {
	Level           string          `json:"level"` // None, Metadata, Request or RequestResponse
	Users           []string        `json:"users,omitempty"`
	UserGroups      []string        `json:"userGroups,omitempty"`
	Verbs           []string        `json:"verbs,omitempty"`
	Resources       []AuditResource `json:"resources,omitempty"`
	Namespaces      []string        `json:"namespaces,omitempty"`
	NonResourceURLs []string        `json:"nonResourceURLs,omitempty"`
}

// AuditResource is kinds of objects in a group of the API.
type AuditResource struct {
	Group         string   `json:"group,omitempty"`         // empty: that of pods and services
	Resources     []string `json:"resources,omitempty"`     // plural names; all when empty
	ResourceNames []string `json:"resourceNames,omitempty"` // names of objects; all when empty
}

var apiGroup = regexp.MustCompile(`^(\*|[a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$`)

// validate refuses what the API server would not start with.
func (a *ClusterAudit) validate() error {
	if a == nil {
		return nil
	}
	levels := []string{"None", "Metadata", "Request", "RequestResponse"}
	for i, r := range a.Rules {
		fail := func(why string) error { return fmt.Errorf("cannot use audit rule %d of Kubernetes: %s", i+1, why) }
		if !slices.Contains(levels, r.Level) {
			return fail("want a level: " + strings.Join(levels, ", "))
		}
		if len(r.NonResourceURLs) > 0 && (len(r.Resources) > 0 || len(r.Namespaces) > 0) {
			return fail("it has nonResourceURLs, and resources or namespaces; make two rules of it")
		}
		for _, u := range r.NonResourceURLs {
			if u != "*" && !strings.HasPrefix(u, "/") || strings.Contains(strings.TrimSuffix(u, "*"), "*") {
				return fail("want nonResourceURLs that begin with / and have * only at their end")
			}
		}
		for _, resource := range r.Resources {
			if !apiGroup.MatchString(resource.Group) {
				return fail("want the group " + resource.Group + " without version, for example apps")
			}
			if len(resource.ResourceNames) > 0 && len(resource.Resources) == 0 {
				return fail("it has resourceNames without resources")
			}
		}
	}
	return nil
}
