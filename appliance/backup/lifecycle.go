//go:build linux

package backup

import (
	"encoding/xml"
	"slices"
	"strings"
)

// lifecycleRule is the part of a rule of S3's GetBucketLifecycleConfiguration that affects current objects.
type lifecycleRule struct {
	ID, Status string

	// A rule has at most one of these prefixes.
	Prefix       string
	FilterPrefix string   `xml:"Filter>Prefix"`
	AndPrefix    string   `xml:"Filter>And>Prefix"`
	Tags         []string `xml:"Filter>Tag>Key"`
	AndTags      []string `xml:"Filter>And>Tag>Key"`

	Days    int      `xml:"Expiration>Days"`
	Date    string   `xml:"Expiration>Date"`
	Classes []string `xml:"Transition>StorageClass"`
}

func parseLifecycle(text []byte) ([]lifecycleRule, error) {
	var configuration struct {
		XMLName xml.Name        `xml:"LifecycleConfiguration"`
		Rules   []lifecycleRule `xml:"Rule"`
	}
	err := xml.Unmarshal(text, &configuration)
	return configuration.Rules, err
}

// covers reports whether the rule applies to any of the backups below a prefix. They have no tags.
func (r *lifecycleRule) covers(prefix string) bool {
	own := r.Prefix + r.FilterPrefix + r.AndPrefix
	return r.Status == "Enabled" && len(r.Tags)+len(r.AndTags) == 0 &&
		(strings.HasPrefix(prefix, own) || strings.HasPrefix(own, prefix))
}

func (r *lifecycleRule) expires() bool { return r.Days > 0 || r.Date != "" }

// archives reports whether the rule moves objects to a class in which they cannot be read.
func (r *lifecycleRule) archives() bool {
	return slices.Contains(r.Classes, "GLACIER") || slices.Contains(r.Classes, "DEEP_ARCHIVE")
}
