package assemble

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/builder/recipe"
	"roost/builder/tree"
)

// noState lists the paths in /var that only the build needs. They are not recreated at run time.
var noState = []string{
	database, "/var/lib/apt", "/var/cache/apt", "/var/cache/debconf", "/var/cache/ldconfig",
	"/var/lib/ucf", "/var/lib/pam",
	"/var/lib/systemd/deb-systemd-helper-enabled", "/var/lib/systemd/deb-systemd-user-helper-enabled",
	"/var/lib/systemd/deb-systemd-helper-masked",
	"/var/lib/systemd/catalog", "/var/lib/shells.state", "/var/backups", "/var/local",
}

// expendable lists the files in /var that can be dropped without a warning: packages' installation records, data that
// programs regenerate or also have in /usr, and secrets that each host generates.
var expendable = []string{
	"/var/cache", "/var/tmp", "/var/lib/apache2", "/var/lib/dbus", "/var/lib/dictionaries-common", "/var/lib/doc-base",
	"/var/lib/emacsen-common",
	"/var/lib/ispell", "/var/lib/initramfs-tools", "/var/lib/python", "/var/lib/rabbitmq/.erlang.cookie",
	"/var/lib/sgml-base",
	"/var/lib/smartmontools/drivedb", "/var/lib/systemd", "/var/lib/xml-core",
}

// sealVar moves dpkg's database out of /var, empties /var, and writes the tmpfiles.d lines that recreate its
// directories, links and log files at boot. It warns about other data that packages created there, which is lost.
func (a *assembly) sealVar(d *tree.Draft) (warnings []string, err error) {
	if err := a.moveDatabase(d); err != nil {
		return nil, err
	}
	have, err := a.tmpfilesPaths(d)
	if err != nil {
		return nil, err
	}
	declared := make([]string, 0, len(a.Recipe.State))
	for _, s := range a.Recipe.State {
		declared = append(declared, s.Path)
	}
	var b strings.Builder
	b.WriteString("# Directories that packages expect in /var. Made by the image builder.\n")
	lost := map[string]int{}
	for _, p := range d.Paths() {
		e, _ := d.Lookup(p)
		if !strings.HasPrefix(p, "/var/") || have[p] || below(p, noState) {
			continue
		}
		// a declared state directory starts without the files that scripts created at build time
		if below(p, declared) {
			continue
		}
		switch {
		case e.Type == tree.Directory:
			fmt.Fprintf(&b, "d %s %04o %d %d - -\n", tmpfilesPath(p), e.Mode, e.UID, e.GID)
		case e.Type == tree.Symlink:
			fmt.Fprintf(&b, "L %s - - - - %s\n", tmpfilesPath(p), e.Target)
		case below(p, []string{"/var/log"}):
			if e.UID != 0 || e.GID != 0 { // root can create its own
				fmt.Fprintf(&b, "f %s %04o %d %d - -\n", tmpfilesPath(p), e.Mode, e.UID, e.GID)
			}
		case !below(p, expendable):
			lost[owningDirectory(p)]++
		}
	}
	if _, ok := d.Lookup(sealedDatabase); ok {
		fmt.Fprintf(&b, "L %s - - - - ../..%s\n", database, sealedDatabase)
	}
	for dir, files := range lost {
		warnings = append(warnings, a.lostState(d, dir, files))
	}
	slices.Sort(warnings)
	d.Empty("/var")
	return warnings, a.write(d, "/usr/lib/tmpfiles.d/roost-var.conf", 0o644, []byte(b.String()))
}

// owningDirectory returns the directory that a recipe would declare for a file in /var: /var/lib/mysql, /var/www.
func owningDirectory(file string) string {
	parts := strings.Split(file, "/") // "", var, lib, mysql, …
	depth := 3
	if slices.Contains([]string{"lib", "spool", "opt"}, parts[2]) {
		depth = 4
	}
	return strings.Join(parts[:min(depth, len(parts)-1)], "/")
}

// lostState returns the warning that data in dir is not in the image, with the recipe entries that would keep it.
func (a *assembly) lostState(d *tree.Draft, dir string, files int) string {
	const begin = "packages created files in %s (%d) that are not in the image, because /var is host state. To have them at first boot, "
	if slices.Contains([]string{"/var", "/var/lib", "/var/spool", "/var/opt"}, dir) {
		return fmt.Sprintf(
			begin+"move them to /usr with moves, and add a file in /usr/lib/tmpfiles.d that copies them",
			dir,
			files,
		)
	}
	e, _ := d.Lookup(dir)
	seed := "/usr/share/roost/state/" + path.Base(dir)
	state := a.stateEntry(d, dir, e)
	return fmt.Sprintf(
		begin+"write moves: [{from: %s, to: %s}] and state: [{%s, seed: %s}]. To start with an empty directory, write state: [{%s}]",
		dir,
		files,
		dir,
		seed,
		state,
		seed,
		state,
	)
}

// stateEntry returns the keys of a recipe's state directory dir that has the mode and the owner of e.
func (a *assembly) stateEntry(d *tree.Draft, dir string, e tree.Entry) string {
	state := fmt.Sprintf("path: %s, mode: %04o", dir, e.Mode)
	if owner, group := a.nameOf(d, "/etc/passwd", e.UID), a.nameOf(d, "/etc/group", e.GID); owner != group {
		state += fmt.Sprintf(", owner: %q", owner+":"+group)
	} else if owner != "root" {
		state += ", owner: " + owner
	}
	return state
}

// readOnlyHomes warns about the users of packages whose home is a directory of the finished tree t below /home.
func (a *assembly) readOnlyHomes(t tree.Tree) (warnings []string, err error) {
	if len(t.Under("/home")) == 0 {
		return nil, nil
	}
	d := t.Draft()
	users, err := a.readAccounts(d, "/etc/passwd")
	if err != nil {
		return nil, err
	}
	for _, u := range users {
		fields := strings.Split(u.line, ":")
		if len(fields) != 7 {
			continue
		}
		home := path.Clean(fields[5])
		e, _ := t.Lookup(home)
		isOwnHome := strings.HasPrefix(home, "/home/") && e.Type == tree.Directory && e.UID == u.id
		ofRecipe := slices.ContainsFunc(a.Recipe.Users, func(x recipe.User) bool { return path.Clean(x.Home) == home })
		if isOwnHome && !ofRecipe {
			warnings = append(warnings, a.readOnlyHome(d, u.name, e))
		}
	}
	return warnings, nil
}

// readOnlyHome returns the warning about a user's home, with the recipe entries that would make it writable.
func (a *assembly) readOnlyHome(d *tree.Draft, user string, home tree.Entry) string {
	dir := "/var" + home.Path
	return fmt.Sprintf("the home %[1]s of the user %[2]s is read-only on a host. To make it writable and empty, write "+
		"remove: [%[1]s], files: [{path: %[1]s, link: %[3]s}] and state: [{%[4]s}]. To keep its files, including any "+
		"generated keys, replace remove with moves: [{from: %[1]s, to: %[5]s}], and add seed: %[5]s to the state",
		home.Path, user, dir, a.stateEntry(d, dir, home), "/usr/share/roost/state"+home.Path)
}

// nameOf returns the name of an account, or its ID if it has no name.
func (a *assembly) nameOf(d *tree.Draft, file string, id uint32) string {
	text, err := a.text(d, file)
	if err == nil {
		accounts, _ := parseAccounts(text)
		for _, x := range accounts {
			if x.id == id {
				return x.name
			}
		}
	}
	return fmt.Sprint(id)
}
