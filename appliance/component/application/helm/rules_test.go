package helm

import (
	"io"
	"strings"
	"testing"

	"roost/images"
)

func testRules() *Rules {
	return &Rules{
		Release: "shop", Namespace: "shop",
		Images: map[string]images.Digest{"docker.io/library/web:1": images.DigestOf(nil)},
	}
}

// manifests has a manifest with texts that its result must have, or must not have after an exclamation mark.
func manifests() map[string][]string {
	pinned := "web:1@" + string(images.DigestOf(nil))
	const hook = "metadata: {name: a, annotations: {helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-failed}}"
	return map[string][]string{
		"kind: Pod\nspec: {initContainers: [{image: 'web:1'}]}":               {pinned},
		"kind: Pod\nspec: {volumes: [{image: {reference: 'web:1'}}]}":         {pinned},
		"kind: Database\nspec: {image: 'web:1', other: {image: logo.png}}":    {pinned, "logo.png"},
		"kind: Pod\nx: &x {image: 'web:1'}\nspec: {containers: [{<<: *x}]}":   {"[{image: '" + pinned},
		"kind: ConfigMap\ndata: {image: 'web:1'}":                             {"!@sha256"},
		"kind: Pod\nspec: {a: yes, b: 0644, c: 'no', d: 1e3}":                 {"yes, b: 0644, c: 'no', d: 1e3"},
		"kind: PersistentVolumeClaim\nmetadata: {name: a, annotations: null}": {`resource-policy: "keep"`, "!never"},
		"kind: PersistentVolumeClaim\n" + hook:                                {`policy: "never"`, "!hook-failed"},
		"kind: Job\n" + hook:                                                  {"hook-failed", `hook-of: "shop"`},
		"kind: Namespace\nmetadata: {name: shop}":                             {"!Namespace"},
		"kind: Namespace\nmetadata: {name: other}":                            {"keep"},
		"kind: Secret\nmetadata: {name: a}":                                   {"keep"},
		"kind: Deployment\nspec: {template: {}}":                              {"!secrets"},

		"kind: StatefulSet\nspec: {persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}}": {"!: Delete"},

		"kind: Pod\nmetadata: {annotations: {helm.sh/hook: test}}\nspec: {containers: [{image: other}]}": {"other"},

		"kind: Pod\nspec: {containers: [{image: 'web:2'}]}":  {"error", "does not have its image web:2"},
		"kind: List\nitems: [{kind: PersistentVolumeClaim}]": {"error", "a document of its own"},
		"kind: Pod\nspec: &x {a: *x}":                        {"error", "contains itself"},
	}
}

func TestRules(t *testing.T) {
	for manifest, wants := range manifests() {
		var out strings.Builder
		if err := testRules().Apply(strings.NewReader("---\n# empty\n---\n"+manifest), &out); err != nil {
			out.WriteString("error: " + err.Error())
		}
		for _, want := range wants {
			if text, absent := strings.CutPrefix(want, "!"); strings.Contains(out.String(), text) == absent {
				t.Errorf("%s\nbecomes\n%s\nwant %q", manifest, out.String(), want)
			}
		}
	}
}

func TestChangedSecretsRestartPods(t *testing.T) {
	rules := testRules()
	rules.Secrets = 2
	var out strings.Builder
	err := rules.Apply(strings.NewReader("kind: Deployment\nspec: {template: {}}"), &out)
	if err != nil || !strings.Contains(out.String(), secretsAnnotation+`: "2"`) {
		t.Errorf("got %s, %v", out.String(), err)
	}
}

func FuzzRules(f *testing.F) {
	for manifest := range manifests() {
		f.Add(manifest)
	}
	f.Fuzz(func(_ *testing.T, manifest string) {
		_ = testRules().Apply(strings.NewReader(manifest), io.Discard) // it must end, and not panic
	})
}
