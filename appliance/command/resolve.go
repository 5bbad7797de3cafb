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
func findRelease(c *cobra.Command, site *client.Client, selector string) (images.Digest, error) {
	if selector == "" {
		return "", nil
	}
	if digest, err := images.ParseDigest(selector); err == nil {
		return digest, nil
	}
	releases, err := site.Releases(c.Context())
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(releases, func(r api.Release) bool { return r.Name+":"+string(r.Version) == selector })
	if i < 0 {
		return "", fmt.Errorf("cannot find release %q in the site's depot: want NAME:VERSION or a digest; "+
			"roost release list lists the releases", selector)
	}
	return releases[i].Digest, nil
}

// parseFingerprint parses a key fingerprint in the grouped format of a machine's console or in the format of the API.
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
