package vm

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gophercloud/gophercloud/v2"
)

// isCopied reports whether a new image takes a property of the saved one. The others belong to glance, or would make it
// a declared image or a snapshot, which Roost deletes by itself.
func isCopied(key string) bool {
	has := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
	return !slices.ContainsFunc([]string{"os_hash", "os_glance", "os_hidden", "roost_snapshot"}, has) &&
		!slices.Contains([]string{
			"id", "name", "status", "owner", "visibility", "protected", "tags", "size", "virtual_size", "checksum",
			"created_at", "updated_at", "self", "file", "schema", "stores", "locations", "direct_url",
			"roost_sha256", "roost_properties",
		}, key)
}

// planImage uploads the content through glance's API, which thereby checks its format and computes its hash. The image
// is hidden and marked until it is complete.
func (r *restoration) planImage(ctx context.Context) error {
	others, err := r.images(ctx, "name="+url.QueryEscape(r.in.Name))
	if err == nil && slices.ContainsFunc(others, func(i *image) bool { return i.Name == r.in.Name }) {
		err = conflict("choose another name", "an image with this name exists")
	}
	request := object{}
	for key, value := range r.saved.Image {
		if isCopied(key) && value != nil {
			request[key] = value
		}
	}
	if visibility := r.saved.Image["visibility"]; visibility != nil {
		request["visibility"] = visibility
	}
	if err == nil && r.volumes {
		err = freeRoom(r.checkPool(ctx, gibibytes(r.in.Backup.Disks[0].Size)))
	}
	var id string
	r.addCancelable("restoring the image", func(ctx context.Context) (err error) {
		id, err = r.createImage(ctx, request, nil)
		if err != nil {
			return err
		}
		return r.copyImage(ctx, id)
	})
	r.add("finishing", func(ctx context.Context) error { return r.finishImage(ctx, id) })
	return err
}

// finishImage replaces the mark of an image with its saved state.
func (r *restoration) finishImage(ctx context.Context, id string) error {
	was := r.saved.Image
	if was["status"] == "deactivated" {
		if err := r.send(ctx, glance, http.MethodPost, "images/"+id+"/actions/deactivate", nil, nil); err != nil {
			return err
		}
	}
	tags, _ := was["tags"].([]any)
	var patch []object
	for key, value := range (object{
		"name": r.in.Name, "tags": append([]any{}, tags...),
		"os_hidden": was["os_hidden"] == true, "protected": was["protected"] == true,
	}) {
		patch = append(patch, object{"op": "replace", "path": "/" + key, "value": value})
	}
	_, err := r.client.request(ctx, glance, http.MethodPatch, "images/"+id, &gophercloud.RequestOpts{
		JSONBody:    patch,
		MoreHeaders: map[string]string{"Content-Type": "application/openstack-images-v2.1-json-patch"},
	})
	return err
}

func (r *restoration) copyImage(ctx context.Context, id string) error {
	ctx, stop := r.untilCanceled(ctx)
	defer stop()
	content, writer := io.Pipe()
	read := make(chan error, 1)
	go func() {
		disk := r.in.Backup.Disks[0]
		to := &sequential{Writer: writer}
		err := r.in.Read(ctx, disk.Name, to)
		if err == nil {
			_, err = to.WriteAt(nil, disk.Size)
		}
		writer.CloseWithError(err)
		read <- err
	}()
	err := r.uploadImage(ctx, id, content)
	content.Close()
	if failure := <-read; !errors.Is(failure, io.ErrClosedPipe) || err == nil {
		err = cmp.Or(failure, err)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// sequential passes on writes whose offsets ascend, with zeros in between.
type sequential struct {
	io.Writer
	offset int64
}

func (s *sequential) WriteAt(p []byte, offset int64) (n int, err error) {
	for s.offset < offset && err == nil {
		n, err = s.Write(make([]byte, min(offset-s.offset, 1<<20)))
		s.offset += int64(n)
	}
	if err != nil || len(p) == 0 {
		return 0, err
	}
	s.offset += int64(len(p))
	return s.Write(p)
}
