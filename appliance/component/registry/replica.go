package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images"
	"roost/images/download"
	"roost/images/sleep"
	"roost/images/stall"
)

// replicaPath lists a controller's blobs, and serves each below it by key. It is no valid repository name.
const replicaPath = "/v2/_replica/" // frozen: between controllers

const (
	peerTimeout    = 5 * time.Second  // time without data
	replicaTimeout = 20 * time.Second // time for which a push waits for a second copy
	maxInventory   = 16 << 20         // bytes
)

var keyPattern = regexp.MustCompile(`^[0-9a-f]{64}(-[0-9a-f]+)?$`)

// IsReplica reports whether a path is one that only controllers may read.
func IsReplica(path string) bool { return strings.HasPrefix(path, replicaPath) }

// ServeReplica serves another controller. The caller has authenticated it.
func (r *Registry) ServeReplica(w http.ResponseWriter, request *http.Request) {
	key := strings.TrimPrefix(request.URL.Path, replicaPath)
	if key == "" {
		if sizes, err := r.files.list(); err != nil {
			fail(w, err)
		} else {
			respond(w, http.StatusOK, sizes)
		}
		return
	}
	if keyPattern.MatchString(key) {
		if content, err := r.files.open(key); err == nil {
			serveContent(w, request, images.Digest("sha256:"+key[:64]), "", content)
			return
		}
	}
	fail(w, refuse(http.StatusNotFound, "BLOB_UNKNOWN", "this controller does not have the blob"))
}

func (r *Registry) askPeer(ctx context.Context, peer, key string, at *download.Position) (io.ReadCloser, error) {
	through := stall.Transport(r.config.Peers, peerTimeout)
	response, err := send(ctx, through, http.MethodGet, peer+replicaPath+key, at)
	if err != nil {
		return nil, err
	}
	return at.Accept(response)
}

func (r *Registry) peerSources(peers []string, key string) (list []download.Source) {
	for _, peer := range peers {
		open := func(ctx context.Context, at *download.Position) (io.ReadCloser, error) {
			return r.askPeer(ctx, peer, key, at)
		}
		list = append(list, download.Source{Open: open})
	}
	return list
}

// inventories returns the blobs of each peer, or nil for one that does not respond.
func (r *Registry) inventories(ctx context.Context, peers []string) []map[string]int64 {
	found := make([]map[string]int64, len(peers))
	var group sync.WaitGroup
	for at, peer := range peers {
		group.Go(func() {
			body, err := r.askPeer(ctx, peer, "", &download.Position{})
			if err != nil {
				return
			}
			defer body.Close()
			if json.NewDecoder(io.LimitReader(body, maxInventory)).Decode(&found[at]) != nil {
				found[at] = nil
			}
		})
	}
	group.Wait()
	return found
}

// ErrLost is the cause of [Registry.Incomplete] if a pushed image has no copy, so that pods cannot pull it.
var ErrLost = errors.New("no reachable controller has it")

// replicate fetches the blobs that this controller is missing from its peers. A cached image that no controller has
// is no fault, because the next pull downloads it again.
func (r *Registry) replicate(ctx context.Context, s *state) error {
	own, err := r.files.list()
	if err != nil {
		return err
	}
	inventories := sync.OnceValue(func() []map[string]int64 { return r.inventories(ctx, s.peers) })
	var failures []error
	for _, i := range s.images {
		var failure error
		for _, b := range i.Blobs {
			key := i.key(b.Digest)
			if size, ok := own[key]; b.Pending || ok && size == b.Size {
				continue
			}
			var holders []string
			for at, files := range inventories() {
				if _, ok := files[key]; ok {
					holders = append(holders, s.peers[at])
				}
			}
			if len(holders) == 0 && i.Source == api.ImagePushed {
				failure = ErrLost
			} else if len(holders) > 0 && failure == nil {
				failure = r.files.fetch(ctx, key, b.Size, r.peerSources(holders, key))
			}
		}
		if failure != nil {
			failures = append(failures, fmt.Errorf("cannot fetch %s: %w", i.name(), failure))
		}
	}
	if len(failures) > 1 {
		lost := slices.IndexFunc(failures, func(err error) bool { return errors.Is(err, ErrLost) })
		return fmt.Errorf("%d images are missing; %w", len(failures), failures[max(lost, 0)])
	}
	return errors.Join(failures...)
}

// openAtPeer returns a blob that was pushed before a failover, and copies it to this controller.
func (r *Registry) openAtPeer(ctx context.Context, peers []string, key string) (io.ReadSeekCloser, error) {
	for at, files := range r.inventories(ctx, peers) {
		if size, ok := files[key]; ok {
			return r.files.stream(ctx, key, size, r.peerSources(peers[at:at+1], key))
		}
	}
	return nil, errNotFound
}

// gather fetches the blobs of a push that another controller has received. It stops at the first that none has.
func (r *Registry) gather(ctx context.Context, peers []string, blobs []blob) {
	for _, b := range blobs {
		key := b.Digest.Hex()
		if r.files.size(key) >= 0 {
			continue
		}
		r.files.hold(key)
		if r.files.fetch(ctx, key, b.Size, r.peerSources(peers, key)) != nil {
			return
		}
	}
}

// awaitReplica waits until a second controller has an image. It gives up after replicaTimeout, because stock clients
// would not retry, and at once if no other controller responds.
func (r *Registry) awaitReplica(ctx context.Context, peers []string, i *image) {
	ctx, cancel := context.WithTimeout(ctx, replicaTimeout)
	defer cancel()
	backoff := sleep.Backoff{First: 50 * time.Millisecond, Max: time.Second}
	for retries := 0; ; retries++ {
		var responding []string
		inventories := r.inventories(ctx, peers)
		for at, files := range inventories {
			if files != nil {
				responding = append(responding, peers[at])
			}
		}
		peers = responding
		if len(peers) == 0 || slices.ContainsFunc(inventories, i.isIn) || !backoff.Wait(ctx, retries) {
			return
		}
	}
}
