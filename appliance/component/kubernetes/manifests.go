package kubernetes

import (
	"bytes"
	"embed"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

//go:embed manifests/*.yaml
var manifests embed.FS

// Users and groups of ours in the cluster; manifests/access.yaml says what they may do.
const (
	userServer  = "roost:apiserver"
	userPolicy  = "roost:policy"
	userVolumes = "roost:volumes"
)

func groupOf(role string) string { return "roost:" + role }

// additions are what the objects of a cluster depend on.
type additions struct {
	dns      string   // address of the name server
	domain   string   // of the cluster
	coredns  string   // image of the name server
	upstream []string // name servers for other names
	volumes  bool     // pods have volumes on Ceph
	shared   bool     // and shared ones in its file system
	ingress  bool     // there is HAProxy
	confined bool     // Pod Security is enforced, and operators are bound for each namespace
	metrics  []byte   // authority of the server of the metrics API, PEM
}

// addons returns the objects that every cluster of ours has: rights of our users, and the name server; and, where they
// are, the classes of volumes on Ceph and of ingresses.
func addons(a additions) ([]object, error) {
	forward := ""
	if len(a.upstream) > 0 {
		forward = "forward . " + strings.Join(a.upstream, " ")
	}
	editors := "[{apiGroup: " + rbacGroup + ", kind: Group, name: \"" + groupOf("operator") + "\"}]"
	if a.confined {
		editors = "[]"
	}
	names, err := fs.Glob(manifests, "manifests/*.yaml")
	if err != nil {
		return nil, err
	}
	// The values are addresses, a checked domain, the name of an image of ours and base64: none can be anything else
	// in YAML.
	values := strings.NewReplacer(
		"{{dns}}", a.dns, "{{domain}}", a.domain, "{{coredns}}", a.coredns, "{{forward}}", forward,
		"{{pool}}", volumesPool, "{{editors}}", editors,
		"{{metricsPort}}", strconv.Itoa(metricsPort),
		"{{metricsAuthority}}", base64.StdEncoding.EncodeToString(a.metrics),
	)
	absent := map[string]bool{"manifests/volumes.yaml": !a.volumes, "manifests/files.yaml": !a.shared,
		"manifests/ingress.yaml": !a.ingress}
	var out []object
	for _, name := range names {
		if absent[name] {
			continue
		}
		text, err := fs.ReadFile(manifests, name)
		if err != nil {
			return nil, err
		}
		decoder := yaml.NewDecoder(bytes.NewReader([]byte(values.Replace(string(text)))))
		for {
			o := object{}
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
