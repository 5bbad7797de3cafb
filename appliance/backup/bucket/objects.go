package bucket

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/backup/repository"
)

const (
	rangeSize = 4 << 20 // bytes of an object for one request
	maxReads  = 6       // reads of an object that keeps changing
)

// page is a part of the list of a bucket's versions.
type page struct {
	entries []*repository.Entry // the current ones
	next    url.Values          // nil at the end
	hasOld  bool                // the page has a version that is not current
}

func parsePage(body []byte) (*page, error) {
	var list struct {
		XMLName     xml.Name `xml:"ListVersionsResult"`
		IsTruncated bool
		Elements    []struct {
			XMLName                                  xml.Name
			Key, VersionId, ETag, RgwxTag, RgwxMtime string
			IsLatest                                 bool
			Size, VersionedEpoch                     int64
			LastModified                             time.Time
		} `xml:",any"`
	}
	if err := xml.Unmarshal(body, &list); err != nil {
		return nil, err
	}
	p := &page{}
	for _, v := range list.Elements {
		key, err := url.PathUnescape(v.Key)
		if err != nil {
			return nil, err
		}
		if key != "" && list.IsTruncated {
			p.next = url.Values{"key-marker": {key}, "version-id-marker": {v.VersionId}}
		}
		if v.XMLName.Local == "Version" && !v.IsLatest {
			p.hasOld = true
		}
		if key == "" || v.XMLName.Local != "Version" || !v.IsLatest {
			continue
		}
		e := &repository.Entry{
			Path: repository.Bytes(key), Size: v.Size, Version: strings.Trim(v.ETag, `"`),
			ModTime: [2]int64{v.LastModified.Unix()},
		}
		// A change of tags or grants keeps the time, but gives the entry a new tag, unless the object has versions.
		if v.VersionedEpoch == 0 && v.RgwxTag != "" {
			e.Revision = v.RgwxTag + " " + v.RgwxMtime
		}
		p.entries = append(p.entries, e)
	}
	if list.IsTruncated && p.next == nil {
		return nil, errors.New("the list has no end")
	}
	return p, nil
}

// readPage returns the page of a bucket that has some markers.
func (g *Gateway) readPage(ctx context.Context, bucket string, markers url.Values) (*page, error) {
	markers.Set("versions", "") // only this list has the tags of the entries
	markers.Set("encoding-type", "url")
	_, body, err := g.fetch(ctx, request{method: http.MethodGet, bucket: bucket, query: markers})
	if err != nil {
		return nil, err
	}
	return parsePage(body)
}

// HasOldVersions reports whether a bucket has versions that are not current. A bucket that was deleted has none.
func (g *Gateway) HasOldVersions(ctx context.Context, bucket string) (bool, error) {
	var state struct{ Status string } // empty if the bucket has never had versions
	err := g.do(ctx, subresource(http.MethodGet, bucket, "", versioning), &state)
	for p := (&page{next: url.Values{}}); err == nil && state.Status != "" && p.next != nil; {
		p, err = g.readPage(ctx, bucket, p.next)
		if err == nil && p.hasOld {
			return true, nil
		}
	}
	if statusOf(err) == http.StatusNotFound {
		return false, nil
	}
	return false, err
}

// list yields the current objects of a bucket, without their attributes.
func (g *Gateway) list(ctx context.Context, bucket string) iter.Seq2[*repository.Entry, error] {
	return func(yield func(*repository.Entry, error) bool) {
		var last repository.Bytes
		for p := (&page{next: url.Values{}}); p.next != nil; {
			var err error
			p, err = g.readPage(ctx, bucket, p.next)
			if err != nil {
				yield(nil, fmt.Errorf("cannot list its objects: %w", err))
				return
			}
			for _, e := range p.entries {
				if e.Path != last && !yield(e, nil) { // a key can get a new version between two pages
					return
				}
				last = e.Path
			}
		}
	}
}

// Misses reports whether a bucket has no object for one of some entries.
func (g *Gateway) Misses(ctx context.Context, bucket string, saved iter.Seq2[*repository.Entry, error]) (bool, error) {
	have := repository.NewCursor(g.list(ctx, bucket))
	defer have.Close()
	for e, err := range saved {
		if err != nil || have.Seek(e.Path) == nil {
			return true, cmp.Or(err, have.Err)
		}
	}
	return false, nil
}

// tagging is the document with the tags of an object.
type tagging struct {
	XMLName xml.Name `xml:"Tagging"`
	Tags    []tag    `xml:"TagSet>Tag"`
}

type tag struct{ Key, Value string }

// describe updates an entry from the headers of its object, and adds its tags and grants.
func (g *Gateway) describe(ctx context.Context, bucket string, e *repository.Entry, header http.Header) error {
	all, err := g.acl(ctx, bucket, string(e.Path))
	for _, name := range slices.Sorted(maps.Keys(header)) {
		if lower := strings.ToLower(name); savedHeader.MatchString(lower) {
			all.add(lower, header.Get(name))
		}
	}
	if err == nil && cmp.Or(header.Get("X-Amz-Tagging-Count"), "0") != "0" {
		var list tagging
		err = g.do(ctx, subresource(http.MethodGet, bucket, string(e.Path), "tagging"), &list)
		var tags []string
		for _, tag := range list.Tags {
			tags = append(tags, escape(tag.Key)+"="+escape(tag.Value))
		}
		all.add("x-amz-tagging", strings.Join(tags, "&"))
	}
	e.Version = strings.Trim(header.Get("ETag"), `"`)
	e.Attributes = all
	return err
}

// head updates an entry from its object.
func (g *Gateway) head(ctx context.Context, bucket string, e *repository.Entry) error {
	header, _, err := g.fetch(ctx, request{method: http.MethodHead, bucket: bucket, key: string(e.Path)})
	if err != nil {
		return err
	}
	e.Size, err = strconv.ParseInt(header.Get("Content-Length"), 10, 64)
	if err != nil {
		return err
	}
	return g.describe(ctx, bucket, e, header)
}

// Read calls save with the objects of a bucket. If it has skipped some that it cannot read, it then returns an error.
func (g *Gateway) Read(ctx context.Context, bucket string, save func(*repository.Tree) error) error {
	var current *repository.Entry
	var reads, skipped int
	var first error
	skip := func(e *repository.Entry, err error) error {
		switch status := statusOf(err); {
		case status == http.StatusNotFound: // it was deleted; so was the bucket, if the list fails
			return repository.ErrSkip
		case status == http.StatusBadRequest:
			err = errors.New("it is encrypted with a key of its client")
		case err != errUnsteady:
			return err
		}
		skipped++
		first = cmp.Or(first, fmt.Errorf("%.200q: %w", e.Path, err))
		return repository.ErrSkip
	}
	open := func(e *repository.Entry) (io.Reader, error) {
		if current != e {
			current = e
			reads = 0
		}
		reads++
		if reads > maxReads {
			return nil, skip(e, errUnsteady)
		}
		content, err := g.open(ctx, bucket, e)
		return content, skip(e, err)
	}
	complete := func(e, last *repository.Entry) error {
		if e.Revision != "" && e.Revision == last.Revision {
			e.Attributes = last.Attributes
			return nil
		}
		return skip(e, g.head(ctx, bucket, e))
	}
	if err := save(&repository.Tree{Entries: g.list(ctx, bucket), Open: open, Complete: complete}); err != nil {
		return err
	}
	if skipped > 0 {
		return fmt.Errorf("its backup misses %d objects, such as %w", skipped, first)
	}
	return nil
}

var errUnsteady = errors.New("it was replaced during each read")

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// open reads an object in ranges, and updates its entry.
func (g *Gateway) open(ctx context.Context, bucket string, e *repository.Entry) (io.Reader, error) {
	var offset int64
	var buffer bytes.Reader
	next := func() (http.Header, error) {
		r := request{method: http.MethodGet, bucket: bucket, key: string(e.Path), header: http.Header{}}
		r.header.Set("If-Match", `"`+e.Version+`"`)
		if e.Size > 0 {
			r.header.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, min(offset+rangeSize, e.Size)-1))
		}
		header, body, err := g.fetch(ctx, r)
		buffer.Reset(body)
		offset += int64(len(body))
		return header, err
	}
	header, err := next()
	if statusOf(err) == http.StatusPreconditionFailed || statusOf(err) == http.StatusRequestedRangeNotSatisfiable {
		return nil, cmp.Or(g.head(ctx, bucket, e), repository.ErrChanged)
	} else if err != nil {
		return nil, err
	}
	return readerFunc(func(p []byte) (int, error) {
		if buffer.Len() == 0 {
			if _, err := next(); statusOf(err)/100 == 4 {
				return 0, repository.ErrChanged
			} else if err != nil {
				return 0, err
			}
		}
		return buffer.Read(p)
	}), g.describe(ctx, bucket, e, header)
}
