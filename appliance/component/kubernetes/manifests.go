package kubernetes

import (
	"bytes"
	"embed"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/metrics"
	"roost/appliance/spec"
)

//go:embed manifests
var manifests embed.FS

// manifestNames lists the manifests in the order in which they are applied.
func manifestNames() []string {
	crds, _ := fs.Glob(manifests, "manifests/crds/*.yaml") // the patterns are well-formed
	others, _ := fs.Glob(manifests, "manifests/*.yaml")
	return append(crds, others...)
}

// Roost's users in the cluster. The manifests define their permissions.
const (
	userServer  = "roost:apiserver"
	userPolicy  = "roost:policy"
	userVolumes = "roost:volumes"
)

// addonValues are the inputs of the add-on manifests.
type addonValues struct {
	dns       string   // cluster IP of the DNS service
	domain    string   // cluster domain
	coredns   string   // CoreDNS image
	upstream  []string // DNS servers for other names
	volumes   bool     // pods have volumes on Ceph
	shared    bool     // pods have shared volumes on CephFS
	snapshots bool     // volumes on Ceph have snapshots
	ingress   bool     // the release has HAProxy
	metrics   []byte   // CA of the metrics server, PEM
	kubelets  []byte   // CA of the kubelets, PEM
	disabled  []string // add-ons that are switched off
}

// addons returns the objects that Roost maintains in every cluster: RBAC for its users, the cluster DNS and, if
// applicable, the storage classes for Ceph and the ingress class.
func addons(a addonValues) ([]kube.Object, error) {
	forward := ""
	if len(a.upstream) > 0 {
		forward = "forward . " + strings.Join(a.upstream, " ")
	}
	// The values are addresses, a validated domain, the name of one of our images, base64 and a quoted string, so none
	// can inject YAML.
	values := strings.NewReplacer(
		"{{dns}}", a.dns, "{{domain}}", a.domain, "{{coredns}}", a.coredns, "{{forward}}", forward,
		"{{pool}}", volumesPool,
		"{{metricsPort}}", strconv.Itoa(metrics.Port),
		"{{metricsAuthority}}", base64.StdEncoding.EncodeToString(a.metrics),
		"{{kubeletAuthority}}", strconv.Quote(string(a.kubelets)),
	)
	absent := map[string]bool{"manifests/volumes.yaml": !a.volumes, "manifests/files.yaml": !a.shared,
		"manifests/ingress.yaml": !a.ingress, "manifests/snapshots.yaml": !a.snapshots}
	absent["manifests/dns.yaml"] = slices.Contains(a.disabled, spec.AddonDNS)
	absent["manifests/metrics.yaml"] = slices.Contains(a.disabled, spec.AddonMetrics)
	var out []kube.Object
	for _, name := range manifestNames() {
		if absent[name] || !a.snapshots && strings.HasPrefix(name, "manifests/crds/volumesnapshot") {
			continue
		}
		text, err := fs.ReadFile(manifests, name)
		if err != nil {
			return nil, err
		}
		decoder := yaml.NewDecoder(bytes.NewReader([]byte(values.Replace(string(text)))))
		for {
			o := kube.Object{}
			err := decoder.Decode(&o)
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return nil, fmt.Errorf("cannot read %s: %w", name, err)
			}
			out = append(out, o)
		}
	}
	return out, nil
}
