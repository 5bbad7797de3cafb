package assemble

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/builder/recipe"
	"roost/builder/tree"
)

// sealedDatabase is the location of dpkg's database in the finished image. It describes the image, so it is not state.
// A symlink in /var points to it.
const sealedDatabase = "/usr/lib/sysimage/dpkg"

// identity lists the files to remove because they must be unique to a host or would leak secrets of the build.
var identity = []string{
	"/etc/hostname", "/etc/machine-info", "/etc/ssh/ssh_host_*", "/etc/ssl/private/*",
	"/etc/ssl/certs/ssl-cert-snakeoil.pem",
	"/etc/iscsi/initiatorname.iscsi", "/etc/nvme/hostid", "/etc/nvme/hostnqn", "/etc/openvswitch/conf.db",
	"/etc/openvswitch/system-id.conf",
	"/etc/openvswitch/.conf.db.~lock~", "/etc/bind/rndc.key", "/etc/adjtime",
	"/etc/passwd-", "/etc/group-", "/etc/shadow-", "/etc/gshadow-", "/etc/subuid-", "/etc/subgid-", "/etc/.pwd.lock",
	"/vmlinuz", "/vmlinuz.old", "/initrd.img", "/initrd.img.old", "/.dockerenv", "/root/.bash_history", "/root/.rnd",
}

// topDirectories are the directories that every image has, with their permissions. Those marked empty keep no files
// from the build.
var topDirectories = []struct {
	path  string
	mode  uint32
	empty bool
}{
	{"/boot", 0o755, true}, {"/dev", 0o755, true}, {"/efi", 0o755, true}, {"/home", 0o755, false},
	{"/media", 0o755, true}, {"/mnt", 0o755, true},
	{"/opt", 0o755, false}, {"/proc", 0o555, true}, {"/root", 0o700, false}, {"/run", 0o755, true},
	{"/srv", 0o755, false}, {"/sys", 0o555, true},
	{"/tmp", 0o1777, true}, {"/var", 0o755, true},
}

func isIdentity(p string) bool {
	return slices.ContainsFunc(identity, func(pattern string) bool { ok, _ := path.Match(pattern, p); return ok })
}

// scrub removes identity and secrets from the packages' tree, and empties the directories that belong to the running
// host. It keeps the destinations of the recipe's moves.
func scrub(d *tree.Draft, moves []recipe.Move) error {
	named := func(p string) bool {
		return slices.ContainsFunc(
			moves,
			func(m recipe.Move) bool { return below(p, []string{m.To}) || below(m.To, []string{p}) },
		)
	}
	var emptied []string
	for _, p := range topDirectories {
		if p.empty && p.path != "/var" { // /var is still needed until sealing
			emptied = append(emptied, p.path)
		}
	}
	for _, p := range d.Paths() {
		if (isIdentity(p) || below(p, emptied)) && !named(p) {
			d.Remove(p)
		}
	}
	for _, p := range topDirectories {
		if p.path == "/var" {
			continue
		}
		if err := d.Put(tree.Entry{Path: p.path, Type: tree.Directory, Mode: p.mode}); err != nil {
			return fmt.Errorf("cannot remove host-specific files: %w", err)
		}
	}
	return nil
}

// seal prepares a tree to be a read-only image that many hosts share: it locks accounts and removes all state. The
// content that /var needs at run time becomes tmpfiles.d(5) lines, which are applied at every boot. It returns
// warnings for the recipe's author.
func (a *assembly) seal(t tree.Tree) (sealed tree.Tree, warnings []string, err error) {
	d := t.Draft()
	if err := a.sealAccounts(d); err != nil {
		return tree.Tree{}, nil, fmt.Errorf("cannot seal accounts: %w", err)
	}
	warnings, err = a.sealVar(d)
	if err != nil {
		return tree.Tree{}, nil, fmt.Errorf("cannot seal /var: %w", err)
	}
	d.Remove("/var")
	if err := d.Put(tree.Entry{Path: "/var", Type: tree.Directory, Mode: 0o755}); err != nil {
		return tree.Tree{}, nil, fmt.Errorf("cannot seal: %w", err)
	}
	sealed, err = d.Tree()
	if err != nil {
		return tree.Tree{}, nil, err
	}
	if err := a.sealFiles(d, EnabledUnits(sealed)); err != nil {
		return tree.Tree{}, nil, fmt.Errorf("cannot seal: %w", err)
	}
	sealed, err = d.Tree()
	if err != nil {
		return tree.Tree{}, nil, err
	}
	others, err := a.overriddenFiles(sealed)
	return sealed, append(others, warnings...), err
}

// hosts is for programs that read /etc/hosts and nothing else.
const hosts = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\nff02::1 ip6-allnodes\nff02::2 ip6-allrouters\n"

// sealFiles writes the files that stop systemd from modifying the image at boot.
func (a *assembly) sealFiles(d *tree.Draft, units []string) error {
	// An empty machine-id is filled in at boot. Because .updated is as old as /usr, systemd does not rebuild the
	// caches in /etc, which are complete (ConditionNeedsUpdate= in systemd.unit(5)).
	for _, f := range []struct {
		name string
		mode uint32
		text string
	}{
		{"/etc/machine-id", 0o444, ""},
		{"/etc/.updated", 0o644, "# As old as /usr: nothing here needs an update.\n"},
		{"/usr/lib/systemd/system-preset/00-roost.preset", 0o644, preset(units)},
	} {
		if err := a.write(d, f.name, f.mode, []byte(f.text)); err != nil {
			return err
		}
	}
	for name, text := range map[string]string{"/etc/hosts": hosts, "/etc/locale.conf": "LANG=C.UTF-8\n"} {
		if _, ok := d.Lookup(name); ok {
			continue
		}
		if err := a.write(d, name, 0o644, []byte(text)); err != nil {
			return err
		}
	}
	return nil
}

// sealAccounts makes the four account files consistent, locks every account without a password, and ships our IDs as
// sysusers.d(5) so that no later tool reallocates them.
func (a *assembly) sealAccounts(d *tree.Draft) error {
	for _, pair := range []struct {
		file, shadow, form string
		shadowGID          uint32
	}{
		{"/etc/passwd", "/etc/shadow", "%s:!*:%d:0:99999:7:::\n", 42},
		{"/etc/group", "/etc/gshadow", "%s:!::%s\n", 42},
	} {
		text, err := a.text(d, pair.file)
		if err != nil || text == nil {
			return err
		}
		shadow, err := a.text(d, pair.shadow)
		if err != nil {
			return err
		}
		kept := map[string]string{}
		for line := range strings.Lines(string(shadow)) {
			name, _, _ := strings.Cut(line, ":")
			kept[name] = strings.TrimSuffix(line, "\n") + "\n"
		}
		var plain, hidden strings.Builder
		for line := range strings.Lines(string(text)) {
			fields := strings.Split(strings.TrimSuffix(line, "\n"), ":")
			if len(fields) < 4 {
				return fmt.Errorf("%s has the invalid line %q", pair.file, line)
			}
			fields[1] = "x"
			plain.WriteString(strings.Join(fields, ":") + "\n")
			hidden.WriteString(shadowLine(kept[fields[0]], pair.form, fields))
		}
		if err := a.write(d, pair.file, 0o644, []byte(plain.String())); err != nil {
			return err
		}
		if err := a.write(d, pair.shadow, 0o640, []byte(hidden.String())); err != nil {
			return err
		}
		e, _ := d.Lookup(pair.shadow)
		e.GID = pair.shadowGID
		if err := d.Put(e); err != nil {
			return err
		}
	}
	return a.writeSysusers(d)
}

// shadowLine returns the existing entry, or a locked one. Group members are repeated in gshadow.
func shadowLine(have, form string, fields []string) string {
	switch {
	case have != "" && len(fields) != 4:
		return have
	case len(fields) == 4: // a group
		return fmt.Sprintf(form, fields[0], fields[3])
	}
	return fmt.Sprintf(form, fields[0], tree.FileTime/86400)
}

// writeSysusers ships the entries of the ID table for the image's accounts.
func (a *assembly) writeSysusers(d *tree.Draft) error {
	names := map[string]bool{}
	for _, file := range []string{"/etc/passwd", "/etc/group"} {
		text, err := a.text(d, file)
		if err != nil {
			return err
		}
		accounts, err := parseAccounts(text)
		if err != nil {
			return err
		}
		for _, x := range accounts {
			names[x.name] = true
		}
	}
	ids := a.known().only(names)
	if len(ids.Users)+len(ids.Groups) == 0 {
		return nil
	}
	var b strings.Builder
	b.WriteString("# Numbers of users and groups, the same in every image. Made by the image builder.\n")
	for _, g := range ids.Groups {
		fmt.Fprintf(&b, "g %s %d\n", g.Name, g.GID)
	}
	for _, u := range ids.Users {
		if u.Group == "" {
			fmt.Fprintf(&b, "g %s %d\n", u.Name, u.GID)
		}
		fmt.Fprintf(&b, "u %s %d:%d - %s %s\n", u.Name, u.UID, u.GID, u.Home, u.Shell)
	}
	return a.write(d, "/usr/lib/sysusers.d/00-roost.conf", 0o644, []byte(b.String()))
}

func below(p string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return p == dir || strings.HasPrefix(p, dir+"/") })
}

// tmpfilesPath escapes the characters that tmpfiles.d(5) treats as a specifier or separator.
func tmpfilesPath(p string) string {
	return strings.NewReplacer("%", "%%", " ", `\x20`).Replace(p)
}

// tmpfilesPaths returns the paths that packages' own tmpfiles.d files create, so that we do not duplicate them.
func (a *assembly) tmpfilesPaths(d *tree.Draft) (map[string]bool, error) {
	paths := map[string]bool{}
	for _, p := range d.Paths() {
		dir := path.Dir(p)
		if dir != "/usr/lib/tmpfiles.d" && dir != "/etc/tmpfiles.d" || path.Ext(p) != ".conf" {
			continue
		}
		if e, _ := d.Lookup(p); e.Type != tree.File {
			continue
		}
		text, err := a.text(d, p)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			words := strings.Fields(line)
			if len(words) >= 2 && strings.ContainsAny(words[0][:1], "dDvqQLfFpC") {
				paths[path.Clean(words[1])] = true
			}
		}
	}
	return paths, nil
}

// moveDatabase keeps the parts of dpkg's database that describe the image: status, file lists, checksums, diversions
// and alternatives. Scripts and templates are useless in a read-only image.
func (a *assembly) moveDatabase(d *tree.Draft) error {
	if _, ok := d.Lookup(database); !ok {
		return nil
	}
	for _, p := range d.Paths() {
		name, ok := strings.CutPrefix(p, database+"/")
		if !ok {
			continue
		}
		keep := slices.Contains([]string{"status", "arch", "diversions", "statoverride", "info", "info/format",
			"alternatives"}, name) ||
			strings.HasPrefix(name, "alternatives/") ||
			strings.HasPrefix(name, "info/") && slices.Contains([]string{".list", ".md5sums", ".conffiles"},
				path.Ext(name))
		if !keep {
			d.Remove(p)
		}
	}
	return d.Move(database, sealedDatabase)
}
