package vmimage

import (
	"bufio"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// published is the latest image of a distribution.
type published struct {
	dir  string // URL
	file string
	sums string // file in dir, in the format of sha256sum
}

func catalog() map[string]published {
	return map[string]published{
		"debian-12": {"https://cloud.debian.org/images/cloud/bookworm/latest/",
			"debian-12-generic-amd64.qcow2", "SHA512SUMS"},
		"debian-13": {"https://cloud.debian.org/images/cloud/trixie/latest/",
			"debian-13-generic-amd64.qcow2", "SHA512SUMS"},
		"ubuntu-24.04": {"https://cloud-images.ubuntu.com/releases/noble/release/",
			"ubuntu-24.04-server-cloudimg-amd64.img", "SHA256SUMS"},
		"almalinux-9": {"https://repo.almalinux.org/almalinux/9/cloud/x86_64/images/",
			"AlmaLinux-9-GenericCloud-latest.x86_64.qcow2", "CHECKSUM"},
	}
}

// Catalog returns the names of the images that a site can download by name, sorted.
func Catalog() []string { return slices.Sorted(maps.Keys(catalog())) }

// resolve returns the source with the URL of a published image and the checksum that its publisher lists now. A
// checksum that the source has already takes precedence.
func (im *Importer) resolve(ctx context.Context, s Source, p published) (Source, error) {
	s.Location = p.dir + p.file
	if s.SHA256 != "" || s.SHA512 != "" {
		return s, nil
	}
	response, err := im.get(ctx, p.dir+p.sums, http.Header{})
	if err != nil {
		return s, fmt.Errorf("cannot download %s: %w; if the site has no access to the internet, add a file instead",
			p.dir+p.sums, err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(io.LimitReader(response.Body, 1<<20))
	for response.StatusCode == http.StatusOK && lines.Scan() {
		switch sum, file, _ := strings.Cut(lines.Text(), " "); {
		case strings.TrimLeft(file, " *") != p.file:
		case len(sum) == 2*sha256.Size:
			s.SHA256 = sum
			return s, nil
		case len(sum) == 2*sha512.Size:
			s.SHA512 = sum
			return s, nil
		}
	}
	return s, fmt.Errorf("cannot find the checksum of %s in %s (status %d); add the image by its URL instead",
		p.file, p.dir+p.sums, response.StatusCode)
}
