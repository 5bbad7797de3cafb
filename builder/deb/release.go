package deb

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/images"
)

// Release is the content of a suite's Release file. Only a value from [Keyring.OpenInRelease] is verified.
type Release struct {
	Origin        string
	Label         string
	Suite         string // an alias such as "stable"; may be empty
	Codename      string // a permanent name such as "trixie"; may be empty
	Version       string // "13.7"; "" for suites without one
	Date          time.Time
	ValidUntil    time.Time // zero when the file states none
	Architectures []string
	Components    []string
	ByHash        bool // indexes are also found under by-hash/SHA256/
	NotAutomatic  bool // packages are installed only on request (experimental, backports)
	Upgrades      bool // despite NotAutomatic, installed packages are upgraded from this suite (backports)
	SeparateAll   bool // packages of architecture "all" are only in the binary-all indexes
	Indexes       map[string]IndexFile
}

// IndexFile is one entry of the SHA256 list of a release file.
type IndexFile struct {
	Path   string // path below the directory of the Release file, clean
	Size   int64  // bytes
	SHA256 images.Digest
}

// ParseRelease parses the text of a release file. It verifies nothing.
func ParseRelease(text []byte) (*Release, error) {
	p, err := ParseParagraph(text)
	if err != nil {
		return nil, fmt.Errorf("cannot parse release file: %w", err)
	}
	r := &Release{
		Origin: p.Get("Origin"), Label: p.Get("Label"), Suite: p.Get("Suite"), Codename: p.Get("Codename"),
		Version:       p.Get("Version"),
		Architectures: strings.Fields(p.Get("Architectures")), Components: strings.Fields(p.Get("Components")),
		ByHash: p.Get(
			"Acquire-By-Hash",
		) == "yes", NotAutomatic: p.Get("NotAutomatic") == "yes", Upgrades: p.Get("ButAutomaticUpgrades") == "yes",
	}
	r.SeparateAll = slices.Contains(r.Architectures, "all") &&
		!slices.Contains(strings.Fields(p.Get("No-Support-for-Architecture-all")), "Packages")
	r.Date, err = parseReleaseTime(p.Get("Date"))
	if err != nil {
		return nil, fmt.Errorf("cannot parse release file: Date: %w", err)
	}
	if until := p.Get("Valid-Until"); until != "" {
		r.ValidUntil, err = parseReleaseTime(until)
		if err != nil {
			return nil, fmt.Errorf("cannot parse release file: Valid-Until: %w", err)
		}
	}
	r.Indexes, err = parseIndexList(p.Lines("SHA256"))
	if err != nil {
		return nil, fmt.Errorf("cannot parse release file: SHA256: %w", err)
	}
	return r, nil
}

// Priority returns apt's default priority for the suite's packages (apt_preferences(5)).
func (r *Release) Priority() int {
	switch {
	case r.NotAutomatic && r.Upgrades:
		return 100
	case r.NotAutomatic:
		return 1
	}
	return 500
}

// parseReleaseTime accepts RFC 2822 dates in UTC; anything else would be a guess at a time zone.
func parseReleaseTime(s string) (time.Time, error) {
	for _, layout := range []string{"Mon, _2 Jan 2006 15:04:05 MST", "Mon, _2 Jan 2006 15:04:05 -0700"} {
		t, err := time.Parse(layout, s)
		if err != nil {
			continue
		}
		if zone, offset := t.Zone(); offset == 0 && (zone == "UTC" || zone == "GMT" || zone == "") {
			return t.UTC(), nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a date in UTC such as \"Sat, 12 Sep 2026 07:55:41 UTC\"", s)
}

func parseIndexList(lines []string) (map[string]IndexFile, error) {
	if len(lines) == 0 {
		return nil, fmt.Errorf("the list of indexes is missing")
	}
	all := make(map[string]IndexFile, len(lines))
	for _, line := range lines {
		f := strings.Fields(line)
		if len(f) != 3 || !isDigest(digestPrefix+f[0]) {
			return nil, fmt.Errorf("%q is not \"digest size path\"", line)
		}
		size, err := parseSize(f[1])
		if err != nil {
			return nil, err
		}
		name := strings.TrimPrefix(f[2], "./")
		if err := checkMirrorPath(name); err != nil {
			return nil, err
		}
		entry := IndexFile{Path: name, Size: size, SHA256: images.Digest(digestPrefix + f[0])}
		if old, ok := all[entry.Path]; ok && old != entry {
			return nil, fmt.Errorf("%s is listed twice with different content", entry.Path)
		}
		all[entry.Path] = entry
	}
	return all, nil
}

// CheckFresh returns an error if the file's Valid-Until has passed at now. A file without one never expires; Debian
// omits it for stable releases, which do not change for months.
func (r *Release) CheckFresh(now time.Time) error {
	if r.ValidUntil.IsZero() || now.Before(r.ValidUntil) {
		return nil
	}
	return fmt.Errorf(
		"cannot use release file of %s: it was valid until %s, and now is %s; the mirror is stale or replays an old file",
		r.Name(), r.ValidUntil.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
}

// Name is the codename, or the suite name where there is none.
func (r *Release) Name() string {
	if r.Codename != "" {
		return r.Codename
	}
	return r.Suite
}
