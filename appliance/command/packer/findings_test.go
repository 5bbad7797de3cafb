package packer

import (
	"fmt"
	"testing"
)

func TestScan(t *testing.T) {
	for text, want := range map[string]string{
		"{metadata: {annotations: {helm.sh/hook: test}}, spec: {containers: [{image: a}]}}":             "[] [] []",
		"{kind: Namespace, metadata: {name: shop}}":                                                     "[] [] []",
		"{kind: Pod, spec: {containers: [{image: a}], ephemeralContainers: [{image: b}]}}":              "[a b] [] []",
		"{kind: Pod, spec: {volumes: [{image: {reference: a}}], containers: [{name: b}]}}":              "[a] [] []",
		"{kind: Pod, x: &c {image: a}, spec: {containers: [{<<: *c}], initContainers: [*c]}}":           "[a a] [] []",
		"{kind: Pod, spec: {containers: [{image: a, image: b}]}}":                                       "[b] [] []",
		"{kind: Prometheus, spec: {image: 'a:1', logo: {image: b.png}}}":                                "[] [a:1] []",
		"{kind: List, items: [{kind: Pod, spec: {containers: [{image: a}]}}, {kind: Node}]}":            "[a] [] [Node ]",
		"{kind: CustomResourceDefinition, metadata: {name: c}, containers: [{image: a}]}":               "[] [] [CustomResourceDefinition c]",
		"{kind: Role, metadata: {name: r, namespace: shop}}\n---\n---\n{kind: Role, metadata: null}":    "[] [] []",
		"{kind: Role, metadata: {name: r, namespace: other}}":                                           "[] [] [Role r in the namespace other]",
		"{kind: Pod, metadata: {name: p}, spec: {hostPID: false, volumes: [{hostPath: {path: /}}]}}":    "[] [] [hostPath in Pod p]",
		"{kind: Pod, metadata: {name: p}, spec: {containers: [{securityContext: {privileged: true}}]}}": "[] [] [privileged in Pod p]",
	} {
		f, err := scan([]byte(text), "shop")
		check(t, err)
		if got := fmt.Sprint(f.images, f.mentions, f.rights); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzScan(f *testing.F) {
	f.Add([]byte("{kind: List, items: [{kind: Pod, spec: {containers: [&a {image: a}, *a]}}]}"))
	f.Add([]byte("&a {kind: List, items: [*a], spec: *a}"))
	f.Fuzz(func(_ *testing.T, text []byte) {
		if found, err := scan(text, "shop"); err == nil {
			found.warnings(nil)
		}
	})
}
