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

// TestReadOnlyHome follows both remedies of the warning about the home of a package's user.
func TestReadOnlyHome(t *testing.T) {
	const seed = "/usr/share/roost/state/home/agent"
	script := "#!/bin/sh -e\nmkdir -p /home; useradd -U --create-home agent; useradd -M homeless\n"
	b := accountBench(t).group("top", pkg{name: "agent", members: map[string]string{"postinst": script}})
	b.config.IDs = IDs{Users: []UserID{{Name: "agent", UID: 300, GID: 300}, {Name: "homeless", UID: 301, GID: 301}}}
	r := b.config.Recipe
	r.Users = []recipe.User{{Name: "ops", UID: 2000, Group: "ops", Home: "/home/ops", Shell: "/bin/sh"}}
	const want = "the home /home/agent of the user agent is read-only on a host. To make it writable and empty, " +
		"write remove: [/home/agent], files: [{path: /home/agent, link: /var/home/agent}] and " +
		"state: [{path: /var/home/agent, mode: 0750, owner: agent}]. To keep its files, including any generated " +
		"keys, replace remove with moves: [{from: /home/agent, to: " + seed + "}], and add seed: " + seed +
		" to the state"
	if got := strings.Join(b.build().Warnings, "\n"); got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
	expect := func(tmpfiles, profile string) {
		t.Helper()
		built := b.build()
		lines := b.read(built.Tree, "/usr/lib/tmpfiles.d/00-roost-state.conf")
		if len(built.Warnings) > 0 || b.read(built.Tree, "/home/agent") != "-> /var/home/agent" ||
			!strings.Contains(lines, tmpfiles) || b.read(built.Tree, seed+"/.profile") != profile {
			t.Errorf("got the warnings %q and\n%s", built.Warnings, lines)
		}
	}
	r.Remove = []recipe.Rule{{Pattern: "/home/agent"}}
	r.Files = []recipe.File{{Path: "/home/agent", Link: "/var/home/agent"}}
	r.State = []recipe.State{{Path: "/var/home/agent", Mode: 0o750, Owner: "agent", Group: "agent"}}
	expect("d /var/home/agent 0750 300 300", "nothing")
	r.Remove = nil
	r.Moves = []recipe.Move{{From: "/home/agent", To: seed}}
	r.State[0].Seed = seed
	expect("C /var/home/agent - - - - "+seed+"\nz /var/home/agent 0750 300 300", "")
}
