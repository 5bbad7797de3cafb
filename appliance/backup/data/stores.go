package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"sync"
	"time"

	"roost/appliance/linux/sparse"
	"roost/appliance/store"
)

// Store is one kind of data on a host's own disk. An ID names its disks.
type Store interface {
	// Size returns the bytes of the disks, which are 0 if they were never used. It wraps [fs.ErrNotExist].
	Size(ctx context.Context, id string) (int64, error)
	// Read writes the disks as they were at one instant, and ends the stream.
	Read(ctx context.Context, id string, to *sparse.Writer) error
	// Write creates or replaces them from a complete stream, with at least size bytes. They must not be in use.
	Write(ctx context.Context, id string, size int64, from io.Reader) error
	// Discard gives up what was created for a restore, so that it is no longer in the way.
	Discard(ctx context.Context, id string) error
}

// Transfers is the connection of a host for its transfers.
type Transfers interface {
	UploadDisks(ctx context.Context, id string, stream io.Reader) error
	DownloadDisks(ctx context.Context, id string) (io.ReadCloser, error)
	Close()
}

// frozen: hosts and controllers may have different releases
const (
	actionSize, actionRead, actionWrite, actionDiscard = "size", "read", "write", "discard"
	actionIdentify                                     = "identify"
)

// storeOrder is an order to call a method of a [Store], or of [Directories].
type storeOrder struct {
	Kind     string `json:"kind"` // kind of the item
	ID       string `json:"id"`
	Action   string `json:"action"`
	Size     int64  `json:"size,omitempty"`
	Transfer string `json:"transfer,omitempty"` // ID
	Item     string `json:"item,omitempty"`     // ID that a written directory gets
	Replace  bool   `json:"replace,omitempty"`  // that directory need not be empty
}

// storeResult is the result of [Store.Size] or [Directories.Identify].
type storeResult struct {
	Missing bool   `json:"missing,omitempty"`
	Size    int64  `json:"size,omitempty"`
	Item    string `json:"item,omitempty"`
}

// timeout returns the time limit of an order. A transfer has none, as long as it makes progress.
func (o order) timeout() time.Duration {
	if o.Store != nil && o.Store.Transfer != "" {
		return math.MaxInt64
	}
	return orderTimeout
}

// host is a host of the site. The ID is empty if the site does not have it.
type host struct{ id, name string }

// lookUpHost returns the host with an ID or a name. It fails if the site has it, but it takes no orders.
func (m *Manager) lookUpHost(ctx context.Context, idOrName string) (found host, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.ID == idOrName || h.Name == idOrName {
				found = host{h.ID, h.Name}
			}
		}
		return nil
	})
	if err == nil && found.id != "" {
		if _, err = m.findHost(ctx, found.name); err != nil {
			err = fmt.Errorf("%w; start or update %s, or run roost host forget if it is lost", err, found.name)
		}
	}
	return found, err
}

func (m *Manager) askStore(ctx context.Context, h host, o storeOrder) (storeResult, error) {
	defer m.Polls.Publish(h.id, order{})
	out, err := m.send(ctx, h.id, h.name, order{Store: &o})
	if err != nil {
		return storeResult{}, err
	}
	return out.Store, nil
}

// findOnHost returns a host, and what it has of an item. A host that has left the site has nothing.
func (m *Manager) findOnHost(ctx context.Context, idOrName string, o storeOrder) (host, storeResult, error) {
	h, err := m.lookUpHost(ctx, idOrName)
	if err != nil || h.id == "" {
		return h, storeResult{Missing: err == nil}, err
	}
	o.Action = actionSize
	found, err := m.askStore(ctx, h, o)
	return h, found, err
}

var errLostOnHost = errors.New("its host does not have it; restore it with roost backup restore --all, or exclude it")

func (a *Agent) useStore(ctx context.Context, o *storeOrder) (out storeResult, err error) {
	s := a.Stores[o.Kind]
	switch o.Action {
	case actionSize:
		out.Size, err = s.Size(ctx, o.ID)
		if errors.Is(err, fs.ErrNotExist) {
			return storeResult{Missing: true}, nil
		}
		return out, err
	case actionDiscard:
		return out, s.Discard(ctx, o.ID)
	}
	return out, a.transfer(ctx, o,
		func(to io.Writer) error { return s.Read(ctx, o.ID, &sparse.Writer{To: to}) },
		func(from io.Reader) error { return s.Write(ctx, o.ID, o.Size, from) })
}

// transfer connects to the site, and calls the function for the direction of an order.
func (a *Agent) transfer(
	ctx context.Context, o *storeOrder, read func(io.Writer) error, write func(io.Reader) error,
) error {
	site, err := a.Connect()
	if err != nil {
		return err
	}
	defer site.Close()
	switch o.Action {
	case actionRead:
		return upload(ctx, site, o, read)
	case actionWrite:
		stream, err := site.DownloadDisks(ctx, o.Transfer)
		if err != nil {
			return fmt.Errorf("%w: %v", sparse.ErrInterrupted, err)
		}
		defer stream.Close()
		return write(stream)
	}
	return errors.New("its release does not support this order")
}

func upload(ctx context.Context, site Transfers, o *storeOrder, read func(io.Writer) error) error {
	from, to := io.Pipe()
	var sending sync.WaitGroup
	var failure error
	sending.Go(func() {
		failure = site.UploadDisks(ctx, o.Transfer, from)
		from.CloseWithError(failure)
	})
	err := read(to)
	to.Close() // without a trailer, the stream is invalid
	sending.Wait()
	if failure != nil {
		failure = fmt.Errorf("%w: %v", sparse.ErrInterrupted, failure)
	}
	return cmp.Or(err, failure)
}
