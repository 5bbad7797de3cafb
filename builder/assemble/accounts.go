package assemble

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"roost/builder/recipe"
	"roost/builder/tree"
)

// addAccounts adds the recipe's groups and users, without passwords.
func (a *assembly) addAccounts(d *tree.Draft) error {
	for _, g := range a.Recipe.Groups {
		if err := a.addAccount(d, "/etc/group", g.Name, g.GID, fmt.Sprintf("%s:*:%d:", g.Name, g.GID)); err != nil {
			return err
		}
	}
	for _, u := range a.Recipe.Users {
		u, err := a.fromTable(u)
		if err != nil {
			return err
		}
		if _, err := a.lookupID(d, "/etc/group", u.Group); err != nil && u.Group == u.Name {
			if err := a.addAccount(d, "/etc/group", u.Name, u.UID, fmt.Sprintf("%s:*:%d:", u.Name, u.UID)); err != nil {
				return err
			}
		}
		gid, err := a.lookupID(d, "/etc/group", u.Group)
		if err != nil {
			return fmt.Errorf("cannot add user %s: %w", u.Name, err)
		}
		line := fmt.Sprintf("%s:*:%d:%d:%s:%s:%s", u.Name, u.UID, gid, u.Comment, u.Home, u.Shell)
		if err := a.addAccount(d, "/etc/passwd", u.Name, u.UID, line); err != nil {
			return err
		}
		for _, group := range u.Groups {
			if err := a.addMember(d, group, u.Name); err != nil {
				return fmt.Errorf("cannot add user %s: %w", u.Name, err)
			}
		}
		if err := a.addHome(d, u, gid); err != nil {
			return fmt.Errorf("cannot add user %s: %w", u.Name, err)
		}
	}
	return nil
}

// fromTable completes a user without a UID from the ID table.
func (a *assembly) fromTable(u recipe.User) (recipe.User, error) {
	if u.UID != 0 {
		return u, nil
	}
	ids := a.known().only(map[string]bool{u.Name: true})
	if len(ids.Users) == 0 {
		return u, fmt.Errorf("cannot add user %s: it has no ID; set its uid, or add it to the ID table",
			u.Name)
	}
	entry := ids.Users[0]
	u.UID = int(entry.UID)
	u.Home = entry.Home
	u.Shell = entry.Shell
	if entry.Group != "" {
		u.Group = entry.Group
	}
	return u, nil
}

func (a *assembly) addAccount(d *tree.Draft, file, name string, id int, line string) error {
	text, err := a.text(d, file)
	if err != nil {
		return err
	}
	accounts, err := parseAccounts(text)
	if err != nil {
		return err
	}
	for _, x := range accounts {
		if x.name == name && x.id == uint32(id) {
			return nil
		}
		if x.name == name || x.id == uint32(id) {
			return fmt.Errorf("cannot add %s with ID %d: %s has %s with ID %d", name, id, file, x.name, x.id)
		}
	}
	return a.write(d, file, 0o644, append(text, line+"\n"...))
}

func (a *assembly) addMember(d *tree.Draft, group, user string) error {
	text, err := a.text(d, "/etc/group")
	if err != nil {
		return err
	}
	var b strings.Builder
	found := false
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		fields := strings.Split(line, ":")
		if len(fields) == 4 && fields[0] == group {
			found = true
			if slices.Contains(strings.Split(fields[3], ","), user) {
				return nil
			}
			if fields[3] != "" {
				fields[3] += ","
			}
			fields[3] += user
			line = strings.Join(fields, ":")
		}
		b.WriteString(line + "\n")
	}
	if !found {
		return fmt.Errorf("the image has no group %s", group)
	}
	return a.write(d, "/etc/group", 0o644, []byte(b.String()))
}

// addHome creates a user's home directory in the tree. One under /var becomes a tmpfiles.d line when the tree is
// sealed.
func (a *assembly) addHome(d *tree.Draft, u recipe.User, gid uint32) error {
	if _, ok := d.Lookup(u.Home); ok || u.Home == "" || u.Home == "/nonexistent" || path.Clean(u.Home) == "/" {
		return nil
	}
	return d.Put(tree.Entry{Path: path.Clean(u.Home), Type: tree.Directory, Mode: 0o700, UID: uint32(u.UID), GID: gid})
}

// sysuser is one line of a sysusers.d(5) file.
type sysuser struct {
	kind, name, id, comment, home, shell string
}

// parseSysusers parses the lines that create users, groups and memberships. It skips ranges (r), because images never
// allocate IDs dynamically.
func parseSysusers(text []byte) ([]sysuser, error) {
	var all []sysuser
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		words, err := splitQuoted(line)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", line, err)
		}
		words = append(words, make([]string, 6)...)[:6]
		for i, w := range words {
			if w == "-" {
				words[i] = ""
			}
			if i != 2 && strings.ContainsFunc(w, func(c rune) bool { return c == ':' || c < ' ' }) { // 2 may be UID:GID
				return nil, fmt.Errorf("%q: %q is not allowed in /etc/passwd", line, w)
			}
		}
		kind := strings.TrimRight(words[0], "!-")
		if kind != "u" && kind != "g" && kind != "m" && kind != "r" {
			return nil, fmt.Errorf("%q: unknown type %q", line, words[0])
		}
		if kind != "r" {
			all = append(all, sysuser{kind, words[1], words[2], words[3], words[4], words[5]})
		}
	}
	return all, nil
}

// splitQuoted splits at whitespace outside quotes.
func splitQuoted(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	quote := rune(0)
	open := false
	for _, c := range line {
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
			open = true
		case quote == 0 && (c == ' ' || c == '\t'):
			if open {
				words = append(words, word.String())
				word.Reset()
			}
			open = false
		default:
			word.WriteRune(c)
			open = true
		}
	}
	if quote != 0 {
		return nil, errors.New("a quote is not closed")
	}
	if open {
		words = append(words, word.String())
	}
	return words, nil
}

// addSysusers applies the tree's sysusers.d files, as systemd-sysusers does at boot if /etc is writable, so that the
// accounts of the recipe's own files are in the image. Packages created theirs when they were configured.
func (a *assembly) addSysusers(d *tree.Draft) error {
	var all []sysuser
	for _, p := range d.Paths() {
		e, _ := d.Lookup(p)
		if path.Dir(p) != "/usr/lib/sysusers.d" && path.Dir(p) != "/etc/sysusers.d" || e.Type != tree.File ||
			path.Ext(p) != ".conf" {
			continue
		}
		text, err := a.text(d, p)
		if err != nil {
			return err
		}
		lines, err := parseSysusers(text)
		if err != nil {
			return fmt.Errorf("cannot read %s: %w", p, err)
		}
		all = append(all, lines...)
	}
	for _, kind := range []string{"g", "u", "m"} { // as systemd-sysusers orders them
		for _, s := range all {
			if s.kind != kind {
				continue
			}
			if err := a.addSysuser(d, s); err != nil {
				return fmt.Errorf("cannot create account %s from sysusers.d: %w", s.name, err)
			}
		}
	}
	return nil
}

func (a *assembly) addSysuser(d *tree.Draft, s sysuser) error {
	file := map[string]string{"g": "/etc/group", "u": "/etc/passwd"}[s.kind]
	if s.kind == "m" {
		return a.addMember(d, s.id, s.name)
	}
	if _, err := a.lookupID(d, file, s.name); err == nil {
		return nil
	}
	uid, group, hasGroup := strings.Cut(s.id, ":")
	n, err := strconv.ParseUint(uid, 10, 31)
	if err != nil {
		n, err = a.tableID(s)
	}
	if err != nil {
		return err
	}
	if s.kind == "g" {
		return a.addAccount(d, file, s.name, int(n), fmt.Sprintf("%s:*:%d:", s.name, n))
	}
	var gid uint32
	if hasGroup {
		gid, err = a.lookupID(d, "/etc/group", group)
		if err != nil {
			return err
		}
	} else {
		gid, err = a.lookupID(d, "/etc/group", s.name)
		if err != nil {
			gid = uint32(n)
			if err := a.addAccount(d, "/etc/group", s.name, int(n), fmt.Sprintf("%s:*:%d:", s.name, n)); err != nil {
				return err
			}
		}
	}
	line := fmt.Sprintf("%s:*:%d:%d:%s:%s:%s", s.name, n, gid, s.comment, cmp.Or(s.home, "/"),
		cmp.Or(s.shell, "/usr/sbin/nologin"))
	return a.addAccount(d, file, s.name, int(n), line)
}

// tableID returns the ID from the ID table for an account whose line has none.
func (a *assembly) tableID(s sysuser) (uint64, error) {
	ids := a.known().only(map[string]bool{s.name: true})
	switch {
	case s.kind == "u" && len(ids.Users) == 1:
		return uint64(ids.Users[0].UID), nil
	case s.kind == "g" && len(ids.Groups) == 1:
		return uint64(ids.Groups[0].GID), nil
	}
	return 0, errors.New("it has no ID; set one, or add it to the ID table")
}
