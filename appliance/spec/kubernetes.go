package spec

import (
	"cmp"
	"fmt"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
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

// AdminOnly returns the name of a changed setting that could give its author cluster-admin rights, or "" if there is
// none. Either configuration may be nil.
func (k *Kubernetes) AdminOnly(next *Kubernetes) string {
	have := cmp.Or(k, &Kubernetes{})
	if next == nil { // the cluster's data remains, and it can be restarted with other settings
		next = &Kubernetes{OIDC: have.OIDC, Registries: have.Registries}
	}
	// A mirror, or trust in another server, can replace the images of privileged pods.
	sources := func(k *Kubernetes) (list []Registry) {
		for _, r := range k.Registries {
			r.Username = ""
			r.Password = ""
			if len(r.Mirrors) > 0 || r.Authority != "" || r.PlainHTTP {
				r.Mirrors = append([]string{}, r.Mirrors...) // nil and empty are the same
				list = append(list, r)
			}
		}
		return list
	}
	switch {
	case have.PodSecurity != next.PodSecurity:
		return "kubernetes.podSecurity"
	case !have.Disables(AddonNetworkPolicy) && next.Disables(AddonNetworkPolicy):
		return "networkPolicy in kubernetes.disable"
	case !reflect.DeepEqual(have.OIDC, next.OIDC):
		return "kubernetes.oidc"
	case !reflect.DeepEqual(sources(have), sources(next)):
		return "the mirrors, authority or plainHTTP of kubernetes.registries"
	case next.Audit.logsBodies() && !reflect.DeepEqual(have.Audit, next.Audit):
		return "kubernetes.audit with the level Request or RequestResponse"
	}
	return ""
}

// logsBodies reports whether Secrets and service account tokens may reach the journal, which operators can read.
func (a *ClusterAudit) logsBodies() bool {
	return a != nil && slices.ContainsFunc(a.Rules, func(r AuditRule) bool {
		return r.Level == "Request" || r.Level == "RequestResponse"
	})
}

// Kubelet overrides settings of the kubelet. Names and units are those of kubelet.config.k8s.io/v1beta1.
type Kubelet struct {
	// MaxPods is the maximum number of pods on a host.
	MaxPods int `json:"maxPods,omitempty" default:"110" minimum:"1" maximum:"250" example:"200"`
	// ContainerLogMaxSize is the size at which a container's log file is rotated, in Ki, Mi or Gi.
	ContainerLogMaxSize string `json:"containerLogMaxSize,omitempty" default:"10Mi" example:"50Mi"`
	// ContainerLogMaxFiles is the maximum number of log files of a container.
	ContainerLogMaxFiles int `json:"containerLogMaxFiles,omitempty" default:"5" minimum:"2" maximum:"100"`
	// ShutdownGracePeriod is the time for pods, including critical ones, to terminate at shutdown, from 1s to 3m.
	ShutdownGracePeriod string `json:"shutdownGracePeriod,omitempty" default:"3m" example:"45s"`
	// EvictionHard sets eviction thresholds, as quantities or percentages, for the signals memory.available,
	// nodefs.available, nodefs.inodesFree, imagefs.available, imagefs.inodesFree and pid.available. Omitted signals
	// keep Roost's thresholds.
	EvictionHard map[string]string `json:"evictionHard,omitempty" example:"{memory.available: 500Mi}"`
	// PodPidsLimit is the maximum number of processes and threads of a new pod. If unset, it is 16384 with
	// protectHosts, and otherwise unlimited.
	PodPidsLimit int `json:"podPidsLimit,omitempty" minimum:"100" maximum:"4194304" example:"32768"`
	// SystemReserved replaces what Roost reserves for the platform.
	SystemReserved *SystemReserved `json:"systemReserved,omitempty"`
}

// SystemReserved is the part of a host's resources that pods cannot use.
type SystemReserved struct {
	// Memory is the memory for the platform, including Ceph, in Mi or Gi. It is capped at three quarters of the host's
	// memory, and does not reduce the share of VMs.
	Memory string `json:"memory,omitempty" example:"3Gi"`
}

var reservedMemory = regexp.MustCompile(`^([1-9][0-9]{0,5})(Mi|Gi)$`)

// ReservedMemory returns systemReserved.memory in MiB; 0 if it is unset or invalid.
func (k *Kubelet) ReservedMemory() int {
	if k == nil || k.SystemReserved == nil {
		return 0
	}
	parts := reservedMemory.FindStringSubmatch(k.SystemReserved.Memory)
	if parts == nil {
		return 0
	}
	n, _ := strconv.Atoi(parts[1]) // at most six digits
	if parts[2] == "Gi" {
		return n << 10
	}
	return n
}

// MaxShutdownGrace is the longest time that a host waits for its pods at shutdown.
const MaxShutdownGrace = 3 * time.Minute

// Grace returns the time that pods have to terminate at shutdown.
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
		return fail("maxPods", k.MaxPods, "1 to 250, because each host has 254 pod addresses")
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
				"1s to 3m, because a shutdown waits no longer")
		}
	}
	if k.PodPidsLimit != 0 && (k.PodPidsLimit < 100 || k.PodPidsLimit > 1<<22) {
		return fail("podPidsLimit", k.PodPidsLimit, "100 to 4194304")
	}
	if r := k.SystemReserved; r != nil && r.Memory != "" && k.ReservedMemory() == 0 {
		return fail("systemReserved.memory", r.Memory, "a whole number of Mi or Gi, such as 1536Mi")
	}
	for signal, amount := range k.EvictionHard {
		if !slices.Contains(evictionSignals, signal) {
			return fail("evictionHard", signal, "one of "+strings.Join(evictionSignals, ", "))
		}
		if !evictionAmount.MatchString(amount) {
			return fail("evictionHard", signal+": "+amount, "a quantity such as 200Mi, or a percentage such as 10%")
		}
	}
	return nil
}

// OIDC configures an OpenID Connect provider whose tokens the API server accepts.
type OIDC struct {
	// Issuer is the https URL of the provider, exactly as in its tokens.
	Issuer string `json:"issuer" example:"https://login.example/realms/site"`
	// Client is the cluster's client ID, which must be the audience of the tokens.
	Client string `json:"client" example:"kubernetes"`
	// Authority holds the CA certificates (PEM) to trust for the issuer. If empty, the public CAs are trusted.
	Authority string `json:"authority,omitempty"`
	// Username is the claim that contains the user name.
	Username string `json:"username,omitempty" default:"sub" example:"email"`
	// Groups is the claim that contains the user's groups.
	Groups string `json:"groups,omitempty" default:"groups" example:"roles"`
	// Prefix is a prefix for user and group names that prevents collisions. It must not begin with system: or roost:.
	Prefix string `json:"prefix,omitempty" default:"oidc:" example:"corp:"`
	// UseProxy makes the API server use the site's proxy, for the issuer and for webhooks outside the cluster.
	UseProxy bool `json:"useProxy,omitempty"`
}

// Defaults returns the settings with empty fields filled in.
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
		return fail("want the client ID of this cluster (client)")
	case o.Authority != "" && !areCertificates(o.Authority):
		return fail("authority must be certificates in PEM")
	case !isPlain(o.Username) || !isPlain(o.Groups) || !isPlain(o.Prefix):
		return fail("claims and prefix must have no control characters")
	case strings.HasPrefix(o.Prefix, "system:") || strings.HasPrefix(o.Prefix, "roost:"):
		return fail("the prefix " + o.Prefix + " is reserved for the cluster's own users; choose another")
	}
	return nil
}

// ClusterAudit is the audit policy of the Kubernetes API server.
type ClusterAudit struct {
	// Rules are audit.k8s.io/v1 policy rules. The first match applies, and an empty field matches everything. Without
	// rules, changes are logged, but reads and the cluster's internal requests are not.
	Rules []AuditRule `json:"rules,omitempty"`
}

// AuditRule is a rule of a Kubernetes audit policy (audit.k8s.io/v1). An empty field matches everything.
type AuditRule struct {
	// Level is the level at which matching requests are logged.
	Level string `json:"level" enum:"None,Metadata,Request,RequestResponse" example:"Metadata"`
	// Users are the user names to match.
	Users []string `json:"users,omitempty" example:"[ann]"`
	// UserGroups are the groups to match.
	UserGroups []string `json:"userGroups,omitempty" example:"[developers]"`
	// Verbs are the verbs to match.
	Verbs []string `json:"verbs,omitempty" example:"[create, delete]"`
	// Resources are the API resources to match.
	Resources []AuditResource `json:"resources,omitempty"`
	// Namespaces are the namespaces to match.
	Namespaces []string `json:"namespaces,omitempty" example:"[default]"`
	// NonResourceURLs are the URL paths to match, optionally ending in *. They exclude resources and namespaces.
	NonResourceURLs []string `json:"nonResourceURLs,omitempty" example:"[/healthz*]"`
}

// AuditResource selects resources of one API group.
type AuditResource struct {
	// Group is the API group, without a version. If empty, it is the core group.
	Group string `json:"group,omitempty" example:"apps"`
	// Resources are the plural resource names. If empty, all match.
	Resources []string `json:"resources,omitempty" example:"[deployments]"`
	// ResourceNames are the object names, which require resources. If empty, all match.
	ResourceNames []string `json:"resourceNames,omitempty" example:"[web]"`
}

var apiGroup = regexp.MustCompile(`^(\*|[a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$`)

// validate rejects policies with which the API server would not start.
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
			return fail("it has nonResourceURLs, and resources or namespaces; split it into two rules")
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
