package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/images"
)

// findRelease returns the digest of a release in the site's depot, given as NAME:VERSION or digest. An empty name
// gives an empty digest.
func findRelease(c *cobra.Command, site *client.Client, which string) (images.Digest, error) {
	if which == "" {
		return "", nil
	}
	if digest, err := images.ParseDigest(which); err == nil {
		return digest, nil
	}
	releases, err := site.Releases(c.Context())
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(releases, func(r api.Release) bool { return r.Name+":"+string(r.Version) == which })
	if i < 0 {
		return "", fmt.Errorf("cannot find release %q in the site's depot: want NAME:VERSION or a digest; "+
			"roost release list shows what it holds", which)
	}
	return releases[i].Digest, nil
}

// parseFingerprint parses a key's fingerprint, either in groups of digits, as on a machine's console, or as in the
// API.
func parseFingerprint(text string) (images.Digest, error) {
	if text == "" {
		return "", nil
	}
	digits := strings.ToLower(strings.Join(strings.Fields(strings.TrimPrefix(text, "sha256:")), ""))
	digest, err := images.ParseDigest("sha256:" + digits)
	if err != nil {
		return "", fmt.Errorf("cannot use fingerprint %q: want all 64 digits as shown on the machine's console", text)
	}
	return digest, nil
}
