package bucket

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/backup/repository"
)

var bucketName = regexp.MustCompile(`^(\w+:)?[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)

// Restoration is the restore of a bucket.
type Restoration struct {
	Bucket  string
	Saved   *Settings
	Replace bool // the bucket may exist, also without the mark of an incomplete restore
	Merge   bool // its objects are newer than the backup, and remain

	Verify  func() error // checks the backup before an object of an intact bucket is replaced
	Objects func(visit func(*repository.Entry, io.Reader) error) error
}

type restorer struct {
	*Gateway
	Restoration
	users []string
	owner string
}

// Restore gives a bucket the objects and settings of a backup.
func (g *Gateway) Restore(ctx context.Context, in Restoration) (err error) {
	r := &restorer{Gateway: g, Restoration: in, owner: in.Saved.ACL.owner()}
	if tenant, _, ok := strings.Cut(in.Saved.Name, ":"); ok && !strings.Contains(r.Bucket, ":") {
		r.Bucket = tenant + ":" + r.Bucket
	}
	if r.Bucket != in.Saved.Name && !bucketName.MatchString(r.Bucket) {
		return fmt.Errorf("want the name of a bucket, with 3 to 63 of a-z, 0-9, dots and hyphens, not %.80q", in.Bucket)
	}
	r.users, err = g.userIDs(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(r.users, r.owner) {
		return fmt.Errorf("its owner %.80q does not exist; create that user, or run roost backup restore "+
			"bucket/.users --replace", r.owner)
	}
	if err := r.mark(ctx); err != nil {
		return err
	}
	err = g.setDocument(ctx, r.Bucket, policy, fmt.Sprintf(`{"Version": "2012-10-17", "Statement": [{
		"Sid": "RestoreIsIncomplete", "Effect": "Deny", "Principal": "*", "Resource": [%q, %q],
		"Action": ["s3:GetObject*", "s3:PutObject*", "s3:DeleteObject*", "s3:ListBucket*"]}]}`,
		arn(r.Bucket), arn(r.Bucket)+"/*"))
	if err == nil { // with BlockPublicAcls, Ceph 18 drops the owner and the tags of a system user's objects
		err = g.setDocument(ctx, r.Bucket, accessBlock, "")
	}
	if err == nil {
		err = r.writeObjects(ctx)
	}
	if err == nil {
		err = r.writeSettings(ctx)
	}
	if err != nil {
		return fmt.Errorf("the bucket is locked until you repeat the restore: %w", err)
	}
	return nil
}

// mark creates the bucket with the mark of an incomplete restore, or adds that.
func (r *restorer) mark(ctx context.Context) error {
	header := http.Header{}
	header.Set(string(mark().Name), string(mark().Value))
	switch acl, err := r.acl(ctx, r.Bucket, ""); {
	case statusOf(err) == http.StatusNotFound:
		if r.Saved.Documents[objectLock] != "" {
			header.Set("X-Amz-Bucket-Object-Lock-Enabled", "true")
		}
		return r.do(ctx, request{method: http.MethodPut, bucket: r.Bucket, user: r.owner, header: header}, nil)
	case err != nil:
		return err
	case !r.Replace && !slices.Contains(acl, mark()):
		return fmt.Errorf("%s exists already; choose another name, or use --replace", r.Bucket)
	case acl.owner() != r.owner:
		return fmt.Errorf("%s belongs to %.80q, and the backup to %.80q; choose another name",
			r.Bucket, acl.owner(), r.owner)
	case slices.Contains(acl, mark()):
		return nil
	}
	if !r.Merge {
		if err := r.Verify(); err != nil {
			return err
		}
	}
	return r.setACL(ctx, header)
}

func (r *restorer) setACL(ctx context.Context, grants http.Header) error {
	put := subresource(http.MethodPut, r.Bucket, "", "acl")
	put.user = r.owner
	put.header = grants
	if len(grants) == 0 {
		grants.Set("X-Amz-Acl", "private")
	}
	return r.do(ctx, put, nil)
}

// writeSettings ends with the grants, which replace the mark.
func (r *restorer) writeSettings(ctx context.Context) error {
	saved := r.Saved.Documents
	for _, name := range subresources() {
		document, known := saved[name]
		if name == policy || !known && slices.Contains(laterSubresources(), name) {
			continue
		}
		if err := r.setDocument(ctx, r.Bucket, name, document); err != nil {
			return err
		}
	}
	if err := r.setQuota(ctx, r.Bucket, r.owner, r.Saved.Quota); err != nil {
		return err
	}
	unlock := func() error {
		if err := r.setDocument(ctx, r.Bucket, policy, r.Saved.policyFor(r.Bucket)); err != nil {
			return err
		}
		return r.setACL(ctx, r.Saved.ACL.header(r.users))
	}
	err := unlock()
	if statusOf(err) == http.StatusForbidden && saved[accessBlock] != "" { // public access was granted before the block
		if err = r.setDocument(ctx, r.Bucket, accessBlock, ""); err == nil {
			err = cmp.Or(unlock(), r.setDocument(ctx, r.Bucket, accessBlock, saved[accessBlock]))
		}
	}
	return err
}

// writeObjects writes the objects that differ from the backup, and deletes those that it does not have.
func (r *restorer) writeObjects(ctx context.Context) error {
	have := repository.NewCursor(r.list(ctx, r.Bucket))
	defer have.Close()
	deleteUntil := func(end *repository.Entry) error {
		for ; have.Entry != nil && (end == nil || have.Entry.Path < end.Path); have.Next() {
			if err := r.delete(ctx, string(have.Entry.Path)); err != nil {
				return err
			}
		}
		return have.Err
	}
	err := r.Objects(func(e *repository.Entry, content io.Reader) error {
		if err := deleteUntil(e); err != nil {
			return err
		}
		if e.Path == "" {
			return errors.New("it is no object")
		}
		if old := have.Seek(e.Path); old != nil {
			have.Next()
			if r.Merge || r.isEqual(ctx, old, e) {
				return nil
			}
		}
		return r.put(ctx, e, content)
	})
	if err != nil {
		return err
	}
	return deleteUntil(nil)
}

// delete keeps an object with a key of its client, because no backup can have it.
func (r *restorer) delete(ctx context.Context, key string) error {
	if r.Merge {
		return nil
	}
	err := r.do(ctx, request{method: http.MethodHead, bucket: r.Bucket, key: key}, nil)
	if statusOf(err) == http.StatusBadRequest {
		return nil
	}
	return r.do(ctx, request{method: http.MethodDelete, bucket: r.Bucket, key: key}, nil)
}

func (r *restorer) isEqual(ctx context.Context, have, saved *repository.Entry) bool {
	return have.Version == saved.Version && have.Size == saved.Size &&
		(have.Revision != "" && have.Revision == saved.Revision ||
			r.head(ctx, r.Bucket, have) == nil && slices.Equal(have.Attributes, saved.Attributes))
}

func (r *restorer) put(ctx context.Context, e *repository.Entry, content io.Reader) error {
	saved := attributes(e.Attributes)
	put := request{
		method: http.MethodPut, bucket: r.Bucket, key: string(e.Path), user: saved.owner(),
		header: saved.header(r.users),
	}
	if !slices.Contains(r.users, put.user) {
		put.user = r.owner
	}
	size := partSize(e)
	if size == 0 {
		put.content = content
		put.size = e.Size
		return r.do(ctx, put, nil)
	}
	tags, err := url.ParseQuery(put.header.Get("X-Amz-Tagging"))
	put.header.Del("X-Amz-Tagging") // for an upload in parts, Ceph 18 would store tags that it cannot read
	if err == nil {
		err = r.putParts(ctx, put, content, e.Size, size)
	}
	if err != nil || len(tags) == 0 {
		return err
	}
	var list tagging
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		list.Tags = append(list.Tags, tag{key, tags.Get(key)})
	}
	put = subresource(http.MethodPut, r.Bucket, put.key, "tagging")
	put.document, _ = xml.Marshal(list) // these types always encode
	return r.do(ctx, put, nil)
}

// partSize returns the size of the parts in which an object is uploaded, or 0. Its ETag depends on that, and has only
// their number, so this guesses the size that the client had used.
func partSize(e *repository.Entry) int64 {
	const mib, maxPart, maxParts = 1 << 20, 5 << 30, 10_000
	_, suffix, _ := strings.Cut(e.Version, "-")
	count, _ := strconv.ParseInt(suffix, 10, 64)
	if count < 1 || count > maxParts || e.Size/count >= maxPart {
		count = e.Size/maxPart + 1
		if count == 1 {
			return 0
		}
	}
	least := max((e.Size-1)/count+1, 5*mib)
	for _, size := range []int64{8 * mib, 5 * mib, 15 * mib, 16 * mib, 64 * mib, (least + mib - 1) / mib * mib} {
		if (e.Size-1)/size+1 == count {
			return size
		}
	}
	return least
}

func (r *restorer) putParts(ctx context.Context, put request, content io.Reader, total, size int64) (err error) {
	var upload struct{ UploadId string }
	put.method = http.MethodPost
	put.query = url.Values{"uploads": {""}}
	if err := r.do(ctx, put, &upload); err != nil {
		return err
	}
	put.header = nil
	put.query = url.Values{"uploadId": {upload.UploadId}}
	defer func() {
		put.method = http.MethodDelete
		put.document = nil
		if err != nil {
			_ = r.do(context.WithoutCancel(ctx), put, nil) // it only frees the space
		}
	}()
	type part struct {
		PartNumber int
		ETag       string
	}
	var list struct {
		XMLName xml.Name `xml:"CompleteMultipartUpload"`
		Part    []part
	}
	for offset := int64(0); offset < total || offset == 0; offset += size {
		next := put
		number := len(list.Part) + 1
		next.method = http.MethodPut
		next.size = min(size, total-offset)
		next.query = url.Values{"uploadId": {upload.UploadId}, "partNumber": {strconv.Itoa(number)}}
		next.content = io.LimitReader(content, next.size)
		header, _, err := r.fetch(ctx, next)
		if err != nil {
			return err
		}
		list.Part = append(list.Part, part{number, header.Get("ETag")})
	}
	put.document, _ = xml.Marshal(list) // these types always encode
	return r.do(ctx, put, &struct {
		XMLName xml.Name `xml:"CompleteMultipartUploadResult"` // an error can follow the status 200
	}{})
}
