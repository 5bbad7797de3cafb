package assemble

import (
	"path"
	"testing"

	"roost/builder/recipe"
)

func TestHorizonManifestIsSorted(t *testing.T) {
	b := newBench(t).group("base", aliases,
		pkg{name: "dashboard", files: []tarFile{text("."+horizonManifest, `{"b": "1.js", "a": "2.js"}`)}})
	b.config.Recipe.Moves = []recipe.Move{{From: path.Dir(horizonManifest), To: "/usr/share/dashboard"}}
	result, err := Tree(t.Context(), b.config)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := b.read(result.Tree, "/usr/share/dashboard/manifest.json"), `{"a":"2.js","b":"1.js"}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
