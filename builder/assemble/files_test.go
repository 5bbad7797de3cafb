package assemble

import (
	"strings"
	"testing"

	"roost/builder/recipe"
)

// TestFilesStay: what a recipe puts into the image is there, also where the builder takes out what packages leave:
// identity, secrets, and files in the machine's directories.
func TestFilesStay(t *testing.T) {
	b := newBench(
		t,
	).group("base", aliases, pkg{name: "p", files: []tarFile{text("./etc/hostname", "build"),
		text("./etc/ssl/private/snakeoil.key", "secret"),
		text("./mnt/left", "x"), text("./srv/conf.db", "data")}})
	want := map[string]string{
		"/etc/hostname":              "kiosk-7\n",
		"/etc/adjtime":               "LOCAL\n",
		"/etc/ssl/private/kiosk.pem": "key",
		"/etc/issue.net":             "kept\n",
		"/mnt/usb/readme":            "plug in here",
	}
	for name, content := range want {
		b.config.Recipe.Files = append(b.config.Recipe.Files, recipe.File{Path: name, Mode: 0o600,
			Content: []byte(content)})
	}
	b.config.Recipe.Files = append(
		b.config.Recipe.Files,
		recipe.File{Path: "/srv", Directory: true, Mode: 0o750, Group: "adm"},
	)
	b.config.Recipe.Moves = []recipe.Move{{From: "/srv/conf.db", To: "/etc/openvswitch/conf.db"}}
	want["/etc/openvswitch/conf.db"] = "data"
	want["/etc/ssl/private/snakeoil.key"] = "nothing"
	want["/mnt/left"] = "nothing"
	want["/srv"] = "directory 0750 0:4"
	image := b.build().Tree
	for name, content := range want {
		if got := b.read(image, name); got != content {
			t.Errorf("%s is %q, want %q", name, got, content)
		}
	}
}

// TestFilesOverruled: a recipe builds that has a file which the build writes itself, and its writer learns where and
// why.
func TestFilesOverruled(t *testing.T) {
	for name, want := range map[string]string{
		"/etc/machine-id":                         "each host generates its own",
		"/usr/lib/os-release":                     "from the recipe's name and version",
		"/usr/lib/sysctl.d/60-roost.conf":         `from "sysctl"`,
		"/usr/lib/roost/release.json":             "the build writes it",
		"/usr/lib/tmpfiles.d/roost-var.conf":      "the build writes it",
		"/usr/lib/tmpfiles.d/00-roost-state.conf": `from "state"`,
	} {
		b := newBench(t).group("base", aliases)
		b.config.Files = []recipe.File{{Path: "/usr/lib/roost/release.json", Mode: 0o644, Content: []byte("{}")}}
		b.config.Recipe.Sysctl = []recipe.Setting{{Key: "kernel.panic", Value: "3"}}
		b.config.Recipe.State = []recipe.State{{Path: "/var/lib/x", Mode: 0o755}}
		at := recipe.Position{File: "r.yaml", Line: 7, Column: 3}
		b.config.Recipe.Files = []recipe.File{{Path: name, Mode: 0o644, Content: []byte("mine"), At: at}}
		got := b.build().Warnings
		if len(got) != 1 || !strings.HasPrefix(got[0], "r.yaml:7:3: "+name+
			" is overridden in the image") || !strings.Contains(got[0], want) {
			t.Errorf("%s: it warns %q, want %q", name, got, want)
		}
		b.config.Recipe.Files[0].Content = nil
		if got := b.build().Warnings; name == "/etc/machine-id" && len(got) > 0 {
			t.Errorf("an empty machine-id is what the image has: %q", got)
		}
	}
}

// TestFolderStays: a directory that a package made keeps what the recipe does not state, also where a link leads to it.
func TestFolderStays(t *testing.T) {
	for name, c := range map[string]struct {
		file recipe.File
		want string
	}{
		"neither": {recipe.File{Mode: 0o755, KeepMode: true, KeepOwner: true}, "directory 0750 0:42"},
		"owner":   {recipe.File{Mode: 0o755, KeepMode: true, Owner: "7", Group: "7"}, "directory 0750 7:7"},
		"mode":    {recipe.File{Mode: 0o711, KeepOwner: true}, "directory 0711 0:42"},
		"both":    {recipe.File{Mode: 0o711}, "directory 0711 0:0"},
		"via a link": {
			recipe.File{Path: "/srv/link", Mode: 0o755, KeepMode: true, KeepOwner: true}, "directory 0750 0:42",
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(
				t,
			).group("base", aliases, pkg{name: "p", files: []tarFile{folder("./srv/closed/", 0o750, 0, 42),
				symlink("./srv/link", "closed")}})
			c.file.Directory = true
			if c.file.Path == "" {
				c.file.Path = "/srv/closed"
			}
			b.config.Recipe.Files = []recipe.File{c.file, {Path: c.file.Path + "/new", Mode: 0o644,
				Content: []byte("x")}}
			image := b.build().Tree
			if got := b.read(image, "/srv/closed"); got != c.want {
				t.Errorf("the folder is %s, want %s", got, c.want)
			}
			if got := b.read(image, "/srv/closed/new"); got != "x" {
				t.Errorf("the file in it is %q", got)
			}
		})
	}
}
