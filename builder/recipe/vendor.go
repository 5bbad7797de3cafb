package recipe

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/images"
)

// Archive is a third-party apt repository. Its name is used like a suite name in requirements and pins.
type Archive struct {
	Name       string   `json:"name"`
	URL        string   `json:"url"`                  // http, https or file; as in apt's URIs field
	Suite      string   `json:"suite"`                // the vendor's suite name; ends in "/" if the archive is flat
	Components []string `json:"components,omitempty"` // empty for a flat archive
	SignedBy   []byte   `json:"signedBy"`             // OpenPGP keys, binary or armored; one must have signed it
	Priority   int      `json:"priority"`             // priority, as for a suite
	Packages   []string `json:"packages,omitempty"`   // patterns of the packages to use; empty means all
	At         Position `json:"-"`

	key string // path of the SignedBy file, until it is read
}

// Flat reports whether the archive is a single directory without components.
func (a *Archive) Flat() bool { return strings.HasSuffix(a.Suite, "/") }

// IsURL reports whether the location of a .deb is a URL rather than a file.
func IsURL(location string) bool { return strings.Contains(location, "://") }

// CheckURL checks that packages can be fetched from a URL. It rejects credentials, which do not belong in a recipe or
// lock.
func CheckURL(s string) error {
	u, err := url.Parse(s)
	switch {
	case err != nil:
		return errors.New("it is malformed")
	case u.User != nil:
		return errors.New(
			"it contains a user name or password, which the recipe and its lock would expose",
		)
	case u.Fragment != "":
		return errors.New("it has a fragment")
	case (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "",
		u.Scheme == "file" && u.Host == "" && path.IsAbs(u.Path):
		return nil
	}
	return errors.New("it is not an http, https or file URL")
}

var (
	vendorSuite     = regexp.MustCompile(`^([A-Za-z0-9.+_~-]+(/[A-Za-z0-9.+_~-]+)*/?|/)$`)
	vendorComponent = regexp.MustCompile(`^[A-Za-z0-9.+_~-]+(/[A-Za-z0-9.+_~-]+)*$`)
	hexDigest       = regexp.MustCompile(`^(sha256:)?[0-9a-f]{64}$`)
)

const flatForm = `for an archive that is one directory, end suite with "/", like "./"`

// archives decodes the archives, and returns the names of those that set a priority.
func (d *decoder) archives(n *yaml.Node) (list []Archive, prioritized []string) {
	once := d.once("archive")
	d.list(n, "archives", func(n *yaml.Node) {
		a := Archive{Priority: 500, At: d.at(n)}
		seen := d.mapping(n, "archive",
			field{"name", func(n *yaml.Node) {
				a.Name, _ = d.matching(n, "archive name", suitePattern, "a name of your choice, like \"docker\"")
			}},
			field{"url", func(n *yaml.Node) { a.URL = d.url(n) }},
			field{"suite", func(n *yaml.Node) {
				a.Suite, _ = d.matching(
					n,
					"suite",
					vendorSuite,
					"the suite from the vendor's apt line, like \"stable\" or \"./\"",
				)
				if path.Clean(a.Suite) == ".." || strings.HasPrefix(path.Clean(a.Suite), "../") {
					d.report(n, fmt.Sprintf("suite %q leaves the archive", a.Suite), "write a longer url")
				}
			}},
			field{"components", func(n *yaml.Node) {
				d.list(n, "components", func(n *yaml.Node) {
					const form = "a component from the vendor's apt line, like \"main\""
					if c, ok := d.matching(n, "component", vendorComponent, form); ok {
						a.Components = append(a.Components, c)
					}
				})
			}},
			field{"signedBy", func(n *yaml.Node) {
				if s, ok := d.text(n, "signedBy"); ok && strings.Contains(s, "-----BEGIN PGP") {
					a.SignedBy = []byte(s)
				} else {
					a.key = s
				}
			}},
			field{"priority", func(n *yaml.Node) { a.Priority, _ = d.number(n, "priority", 1, 999) }},
			field{"packages", func(n *yaml.Node) {
				d.list(n, "packages", func(n *yaml.Node) {
					if p, ok := d.matching(n, "package pattern", globPattern, packageForm+" * ?"); ok {
						a.Packages = append(a.Packages, p)
					}
				})
			}},
		)
		if !d.require(n, seen, "archive", "name", "url", "suite", "signedBy") || !once(n, a.Name) || a.Suite == "" {
			return
		}
		switch {
		case a.Flat() && seen["components"] != nil:
			d.report(
				seen["components"],
				"a flat archive has no components",
				"delete the line, or the \"/\" at the end of suite",
			)
			return
		case !a.Flat() && len(a.Components) == 0:
			d.report(
				n,
				"archive is missing field \"components\"",
				"add \"components: [main]\" or the vendor's components; "+flatForm,
			)
			return
		}
		if seen["priority"] != nil {
			prioritized = append(prioritized, a.Name)
		}
		list = append(list, a)
	})
	return list, prioritized
}

// url decodes the URL of an archive.
func (d *decoder) url(n *yaml.Node) string {
	s, ok := d.text(n, "url")
	if !ok {
		return ""
	}
	err := CheckURL(s)
	if err == nil && strings.Contains(s, "?") {
		err = errors.New("it has a query")
	}
	if err != nil {
		d.report(
			n,
			fmt.Sprintf("invalid archive URL: %v", err),
			"write it like \"https://HOST/PATH\"; passwords belong in apt's auth.conf",
		)
		return ""
	}
	return strings.TrimRight(s, "/")
}

// standalone decodes a package that is a standalone .deb: {name: …, deb: …, sha256: …}.
func (d *decoder) standalone(n *yaml.Node) (p Package, ok bool) {
	p.At = d.at(n)
	seen := d.mapping(n, "package",
		field{"name", func(n *yaml.Node) { p.Name, _ = d.matching(n, "package", packagePattern, packageForm) }},
		field{"deb", func(n *yaml.Node) {
			p.Deb, _ = d.text(n, "deb")
			if !IsURL(p.Deb) {
				return
			}
			err := CheckURL(p.Deb)
			if err == nil && !strings.HasPrefix(p.Deb, "http") {
				err = errors.New("it is not an http or https URL")
			}
			if err != nil {
				d.report(
					n,
					fmt.Sprintf("invalid package URL: %v", err),
					"write it like \"https://HOST/PATH.deb\", or the path of a file",
				)
				p.Deb = ""
			}
		}},
		field{"sha256", func(n *yaml.Node) {
			s, _ := d.matching(n, "digest", hexDigest, "the 64 digits that sha256sum prints")
			if s != "" {
				p.SHA256 = images.Digest("sha256:" + strings.TrimPrefix(s, "sha256:"))
			}
		}},
	)
	if !d.require(n, seen, "package", "name", "deb") || p.Name == "" || p.Deb == "" {
		return p, false
	}
	if strings.HasPrefix(p.Deb, "http:") && seen["sha256"] == nil {
		d.report(
			n,
			"a download over http can be modified in transit",
			"add \"sha256: …\" with the vendor's published digest, or use https",
		)
		return p, false
	}
	return p, true
}

// misplacedDeb returns the fix for a .deb file that is written where a package name is expected.
func misplacedDeb(s string) (fix string, ok bool) {
	if !strings.HasSuffix(s, ".deb") || !strings.ContainsAny(s, "/_") {
		return "", false
	}
	name, _, _ := strings.Cut(strings.TrimSuffix(path.Base(s), ".deb"), "_")
	return fmt.Sprintf("write \"{name: %s, deb: %s}\"", strings.ToLower(name), shorten(s)), true
}

// archive reads the key of an archive.
func (w *walk) archive(d *decoder, name string, a *Archive) {
	if a.key == "" {
		return
	}
	key, err := w.loader.read(resolvePath(name, a.key))
	if err == nil && key == nil {
		err = errors.New("it is a directory")
	}
	if err != nil {
		d.reportAt(
			a.At,
			fmt.Sprintf("cannot read key %s: %v", shorten(a.key), plainCause(err)),
			"paths are relative to the recipe file",
		)
		return
	}
	a.SignedBy = key
	a.key = ""
}

// deb computes the digest of a local .deb, and makes its path relative to the top recipe.
func (w *walk) deb(d *decoder, name string, p *Package) {
	if p.Deb == "" || IsURL(p.Deb) {
		return
	}
	if strings.HasPrefix(name, Shipped) {
		d.reportAt(p.At, "a shipped recipe cannot take a package from a file", "write its URL")
		return
	}
	file := resolvePath(name, p.Deb)
	got, err := w.loader.digest(file)
	switch {
	case err != nil:
		d.reportAt(
			p.At,
			fmt.Sprintf("cannot read package %s: %v", shorten(p.Deb), plainCause(err)),
			"paths are relative to the recipe file",
		)
	case p.SHA256 != "" && p.SHA256 != got:
		d.reportAt(
			p.At,
			fmt.Sprintf("%s does not match the recipe's sha256: its digest is %s", shorten(p.Deb), got.Hex()),
			"get the right file; or, if it was changed on purpose, write this digest as its sha256",
		)
	}
	p.SHA256 = got
	if !path.IsAbs(p.Deb) {
		p.Deb = w.relative(file)
	}
}

// digest returns the digest of a file of any size.
func (l Loader) digest(name string) (images.Digest, error) {
	fsys, file, err := l.locate(name)
	if err != nil {
		return "", err
	}
	f, err := fsys.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	return images.Digest("sha256:" + hex.EncodeToString(h.Sum(nil))), nil
}
