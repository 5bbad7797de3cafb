package kubernetes

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"path"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"roost/appliance/api"
	"roost/test/definition"
	"roost/test/e2e"
)

//go:embed testdata/permitted-differences.yaml
var permittedDifferences []byte

func compareDefinitions(original, restored definition.Fields, cases ...string) error {
	permitted, err := definition.ParsePermitted(permittedDifferences)
	if err != nil {
		return err
	}
	return permitted.Compare(original, restored, cases...)
}

// savedObjects are the objects of Kubernetes, and the images of the registry.
type savedObjects struct {
	*site
	original definition.Fields
}

const applicationObjects = `
apiVersion: v1
kind: Secret
metadata: {name: till}
stringData: {password: lab-only}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata: {name: monday}
spec: {volumeSnapshotClassName: ceph, source: {persistentVolumeClaimName: data-database-0}}
`

func (o *savedObjects) create(ctx context.Context) error {
	for _, args := range [][]string{
		{"apply", "-f", "-"},
		{"annotate", "pvc", "data-database-0", "meta.helm.sh/release-name=shop"},
		{"label", "pv", "--all", "tier=gold"},
		{"wait", "volumesnapshot/monday", "--for=jsonpath={.status.readyToUse}=true", e2e.KubectlTimeout},
	} {
		if _, err := o.Kubectl(ctx, applicationObjects, args...); err != nil {
			return err
		}
	}
	image, err := random.Image(1<<20, 2)
	if err != nil {
		return err
	}
	file := o.Path("web.tar")
	if err := tarball.WriteToFile(file, name.MustParseReference("registry.example/shop/web:1"), image); err != nil {
		return err
	}
	return o.Roost(ctx, "registry", "import", file)
}

// define returns the objects of every type that can be listed, each at TYPE/NAMESPACE/NAME, and the images.
func (o *savedObjects) define(ctx context.Context) (definition.Fields, error) {
	types, err := o.Kubectl(ctx, "", "api-resources", "--verbs=list,create", "--output=name")
	if err != nil {
		return nil, err
	}
	types = strings.Join(strings.Fields(types), ",")
	text, err := o.Kubectl(ctx, "", "get", types, "--all-namespaces", "--output=json")
	text = text[max(strings.Index(text, "{"), 0):] // warnings of deprecated types precede it
	var list struct{ Items []json.RawMessage }
	var images api.RegistryImages
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return nil, err
	}
	if err := o.Query(ctx, &images, "registry", "list"); err != nil {
		return nil, err
	}
	fields := definition.Fields{}
	for _, object := range list.Items {
		var head struct {
			Kind     string
			Metadata struct{ Namespace, Name string }
		}
		if err == nil {
			err = json.Unmarshal(object, &head)
		}
		at := path.Join(head.Kind, cmp.Or(head.Metadata.Namespace, "-"), head.Metadata.Name)
		if err == nil {
			err = fields.AddJSON(at, object)
		}
	}
	if err != nil {
		return fields, err
	}
	return fields, fields.Add("images", images.Items)
}

func (o *savedObjects) read(ctx context.Context) (err error) {
	o.original, err = o.define(ctx)
	return err
}

func (o *savedObjects) compare(ctx context.Context) error {
	restored, err := o.define(ctx)
	o.Figure("fields of objects that are compared", fmt.Sprint(len(o.original)))
	if err != nil {
		return err
	}
	return compareDefinitions(o.original, restored, "entire site")
}

func (o *savedObjects) deleteSnapshot(ctx context.Context) error {
	_, err := o.Kubectl(ctx, "", "delete", "volumesnapshot", "--namespace", "default", "monday", e2e.KubectlTimeout)
	if err != nil {
		return err
	}
	return o.Roost(ctx, o.WithAsOf("backup", "restore", "--all")...)
}

// defineClaim returns a claim and its volume, with placeholders for their names.
func (s *site) defineClaim(ctx context.Context, name string) (definition.Fields, error) {
	fields := definition.Fields{}
	claim, err := s.Kubectl(ctx, "", "get", "pvc", name, "--output=json")
	if err != nil {
		return nil, err
	}
	if err := fields.AddJSON("claim", []byte(claim)); err != nil {
		return nil, err
	}
	value := func(path string) string { return strings.Trim(fields[path], `"`) }
	volume, err := s.Kubectl(ctx, "", "get", "pv", value("claim/spec/volumeName"), "--output=json")
	if err == nil {
		err = fields.AddJSON("volume", []byte(volume))
	}
	fields.Replace(value("claim/spec/volumeName"), "VOLUME")
	fields.Replace(value("claim/metadata/uid"), "UID")
	fields.Replace(name, "NAME")
	return fields, err
}

func (s *site) compareClaims(ctx context.Context, original, restored string) error {
	before, beforeErr := s.defineClaim(ctx, original)
	after, afterErr := s.defineClaim(ctx, restored)
	if beforeErr != nil {
		return beforeErr
	}
	if afterErr != nil {
		return afterErr
	}
	return compareDefinitions(before, after, "beside")
}
