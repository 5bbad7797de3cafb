package registry

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/images/download"
)

const (
	useInterval   = time.Hour        // time between writes of an image's time of last use
	retryInterval = 15 * time.Minute // time between attempts at downloads that no node waits for
	retryPeriod   = 24 * time.Hour   // time after an image's last use
)

// use records a pull, and downloads the rest of the image. A node requests only the layers that it is missing, but the
// next node may need all.
func (r *Registry) use(p pull, i *image) {
	if !i.isPending() && r.config.Now().Sub(i.LastUsed).Abs() <= useInterval {
		return
	}
	r.start(func(ctx context.Context) {
		r.completions.Do(fmt.Sprintln(i.id(), len(i.Blobs)), func() (any, error) { // another platform adds blobs
			r.complete(ctx, p.state, i, p.secret, r.config.Now())
			return nil, nil
		})
	})
}

// complete downloads the pending blobs of an image. It records each at once, so that the other controllers fetch it,
// and a failover does not repeat its download.
func (r *Registry) complete(ctx context.Context, s *state, i *image, secret *secret, used time.Time) {
	err := r.recordProgress(ctx, i, used)
	for _, b := range i.Blobs {
		if b.Pending && err == nil {
			failure := r.files.fetch(ctx, i.key(b.Digest), b.Size, r.sources(s, i, b, secret))
			err = cmp.Or(failure, r.recordProgress(ctx, i, used))
		}
	}
	if err != nil && ctx.Err() == nil {
		r.config.Log.Warn("cannot cache an image completely", "image", i.name().String(), "error", err)
	}
}

// recordProgress records an image's last use, and the blobs of its repository that have arrived.
func (r *Registry) recordProgress(ctx context.Context, i *image, used time.Time) error {
	_, err := r.update(ctx, change{name: i.name(), apply: func(own repository) error {
		if same := own[i.id()]; same != nil && used.Sub(same.LastUsed).Abs() > useInterval {
			same.LastUsed = used.UTC()
		}
		for _, other := range own {
			for at, b := range other.Blobs {
				other.Blobs[at].Pending = b.Pending && r.files.size(other.key(b.Digest)) != b.Size
			}
		}
		return nil
	}})
	return err
}

// retryDownloads continues the downloads that an outage or a failover has interrupted. That of a private image
// continues with its next pull, which supplies the secret.
func (r *Registry) retryDownloads(s *state) {
	now := r.config.Now()
	due := slices.DeleteFunc(slices.Clone(s.images), func(i *image) bool {
		return i.Source != api.ImageCached || !i.isPending() || now.Sub(i.LastUsed) > retryPeriod
	})
	r.mu.Lock()
	retry := len(due) > 0 && now.Sub(r.retried).Abs() >= retryInterval && s.settings.UsesSiteRegistry()
	if retry {
		r.retried = now
	}
	r.mu.Unlock()
	if !retry {
		return
	}
	r.start(func(ctx context.Context) {
		for _, i := range due {
			r.complete(ctx, s, i, nil, i.LastUsed)
		}
	})
}

// sources returns where a missing blob can be fetched, nearest first.
func (r *Registry) sources(s *state, i *image, b blob, secret *secret) (list []download.Source) {
	if i.Source == api.ImagePrivate { // it may share layers with a public image
		open := func(_ context.Context, at *download.Position) (io.ReadCloser, error) {
			public, err := r.files.open(b.Digest.Hex())
			if err != nil {
				return nil, errNotFound
			}
			_, err = public.Seek(at.Offset, io.SeekStart)
			return public, err
		}
		list = append(list, download.Source{Open: open})
	} else {
		secret = nil
	}
	if !b.Pending {
		list = append(list, r.peerSources(s.peers, i.key(b.Digest))...)
	}
	if i.Source != api.ImagePushed {
		list = append(list, r.upstreamSources(endpoints(s.settings, i.name(), secret), b)...)
	}
	return list
}
