package assemble

import (
	"strings"
	"testing"

	"roost/builder/recipe"
)

// TestLogOwners: what a package's script makes in /var/log is there at boot with its owner and permissions, and
// nothing that the build logged.
func TestLogOwners(t *testing.T) {
	b := newBench(
		t,
	).group("base", aliases, hostTools(t), pkg{name: "queue", files: []tarFile{folder("./var/log/queue/", 0o755, 0, 0),
		folder("./var/log/old/", 0o755, 0, 0)},
		members: map[string]string{
			"postinst": "#!/bin/sh\nset -e\ncd /var/log\nchown 7:4 queue\nchmod 2750 queue\nmkdir -m 700 made\nrmdir old\n" +
				"echo built >queue.log; chown 7:4 queue.log; chmod 640 queue.log\necho built >build.log\n",
		}})
	got := b.read(b.build().Tree, "/usr/lib/tmpfiles.d/roost-var.conf")
	for _, want := range []string{"d /var/log/queue 2750 7 4 - -\n", "d /var/log/made 0700 0 0 - -\n",
		"f /var/log/queue.log 0640 7 4 - -\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("the line %s is missing in\n%s", want, got)
		}
	}
	if strings.Contains(got, "build.log") || strings.Contains(got, "/var/log/old") {
		t.Errorf("of the build only:\n%s", got)
	}
}

// TestLostState: a build says which data of packages is not in the image and what to write, also when nothing changed
// since the last one. A recipe that says what becomes of the data is not warned.
func TestLostState(t *testing.T) {
	shop := pkg{
		name: "shop",
		files: []tarFile{
			folder("./var/lib/shop/", 0o750, 7, 4),
			text("./var/lib/shop/a/db", "1"),
			text("./var/lib/shop/b", "2"),
			text("./var/cache/shop/c", "3"),
		},
	}
	b := newBench(t).group("base", aliases, shop)
	for range 2 {
		b.events = nil
		b.build()
		const want = "packages created files in /var/lib/shop (2) that are not in the image, because /var is host state. To have them at first boot, write " +
			`moves: [{from: /var/lib/shop, to: /usr/share/roost/state/shop}] and state: [{path: /var/lib/shop, mode: 0750, owner: "7:adm", seed: /usr/share/roost/state/shop}]. ` +
			`To start with an empty directory, write state: [{path: /var/lib/shop, mode: 0750, owner: "7:adm"}]`
		if got := b.events[len(b.events)-1]; got != want {
			t.Errorf("it says\n%s, want\n%s", got, want)
		}
	}
	b.config.Recipe.State = []recipe.State{{Path: "/var/lib/shop"}}
	if r := b.build(); len(r.Warnings) > 0 {
		t.Errorf("declared state is warned of: %q", r.Warnings)
	}
}
