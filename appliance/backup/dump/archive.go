package dump

import (
	"archive/tar"
	"bufio"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

// Limits in bytes.
const (
	MaxSize     = 256 << 20 // maximum size of a dump
	maxUnpacked = 8 << 30   // maximum size of all its entries
	maxContents = 32 << 20  // maximum size of a list of resources, which has about 100 for each
	maxText     = 100       // maximum size of a series, and of each field of a resource
	maxError    = 300
)

var errTooLarge = fmt.Errorf("it is larger than %d MiB", MaxSize>>20)

// Resource is an object in OpenStack's databases.
type Resource struct {
	Kind string `json:"kind"`
	ID   string `json:"id"`
	Name string `json:"name"`
}

// Archive describes a dump. A dump is a tar.gz with the entries series, contents.json, before.json (optional),
// ovn-nb.db and mariadb.sql, in this order. The lists have one [Resource] on each line.
type Archive struct {
	Series   images.Version
	Contents []Resource
	Before   []Resource // contents just before the last change of series; nil if there was none
}

// Read reads and verifies an entire dump. It ignores unknown entries.
func Read(r io.Reader) (*Archive, error) {
	limited := &io.LimitedReader{R: r, N: MaxSize + 1}
	a, err := read(limited)
	if limited.N == 0 {
		err = errTooLarge
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the dump of OpenStack's databases: %w", err)
	}
	return a, nil
}

func read(r io.Reader) (*Archive, error) {
	series, unpacked, err := readSeries(r)
	if err != nil {
		return nil, err
	}
	a := &Archive{Series: series}
	missing := []string{"contents.json", "ovn-nb.db", "mariadb.sql"}
	for {
		entry, err := unpacked.entries.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		switch entry.Name {
		case "contents.json":
			a.Contents, err = readResources(unpacked.entries, entry.Size)
		case "before.json":
			a.Before, err = readResources(unpacked.entries, entry.Size)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", entry.Name, err)
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == entry.Name })
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("%s is missing", missing[0])
	}
	if _, err := io.Copy(io.Discard, unpacked); err != nil { // gzip verifies its checksum at the end
		return nil, err
	}
	if unpacked.N == 0 {
		return nil, fmt.Errorf("it unpacks to more than %d GiB", maxUnpacked>>30)
	}
	return a, nil
}

// stream is a decompressed dump.
type stream struct {
	io.LimitedReader
	entries *tar.Reader
}

// readSeries reads the first entry, and returns the remainder.
func readSeries(r io.Reader) (images.Version, *stream, error) {
	unpacked, err := gzip.NewReader(r)
	if err != nil {
		return "", nil, err
	}
	s := &stream{LimitedReader: io.LimitedReader{R: unpacked, N: maxUnpacked}}
	s.entries = tar.NewReader(s)
	entry, err := s.entries.Next()
	if err != nil {
		return "", nil, err
	}
	text, err := io.ReadAll(io.LimitReader(s.entries, maxText))
	series := api.Sanitize(strings.TrimSpace(string(text)), maxText)
	if err == nil && (entry.Name != "series" || series == "") {
		err = errors.New("it does not begin with its series")
	}
	return images.Version(series), s, err
}

func readResources(r io.Reader, size int64) ([]Resource, error) {
	if size > maxContents {
		return nil, fmt.Errorf("it is larger than %d MiB", maxContents>>20)
	}
	list := []Resource{}
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		var in Resource
		if len(lines.Bytes()) == 0 {
			continue
		}
		if json.Unmarshal(lines.Bytes(), &in) != nil || in.Kind == "" || in.ID == "" {
			return nil, fmt.Errorf("resource %d is malformed", len(list)+1)
		}
		list = append(list, Resource{
			api.Sanitize(in.Kind, maxText), api.Sanitize(in.ID, maxText), api.Sanitize(in.Name, maxText),
		})
	}
	return list, lines.Err()
}

// Diff returns the resources that were created or deleted between two lists, sorted by change, kind and name.
func Diff(then, now []Resource) []api.CloudChange {
	changes := append(absent(now, then, "created"), absent(then, now, "deleted")...)
	slices.SortFunc(changes, func(a, b api.CloudChange) int {
		return cmp.Or(
			cmp.Compare(a.Change, b.Change), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.ID, b.ID),
		)
	})
	return changes
}

// absent returns a change for each resource of list that other does not have.
func absent(list, other []Resource, change string) (out []api.CloudChange) {
	known := map[[2]string]bool{}
	for _, r := range other {
		known[[2]string{r.Kind, r.ID}] = true
	}
	for _, r := range list {
		if !known[[2]string{r.Kind, r.ID}] {
			out = append(out, api.CloudChange{Kind: r.Kind, ID: r.ID, Name: r.Name, Change: change})
		}
	}
	return out
}
