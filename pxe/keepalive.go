package pxe

import (
	"io"
	"sync"
	"time"
)

// keepLease extends a machine's lease during a download, until release is called and for a few minutes afterwards.
// Neither firmware nor the initrd renews its lease, and a machine without one cannot finish this download or start the
// next.
func (a *service) keepLease(c Client) (release func()) {
	life := a.config.BootLease
	extend := func() {
		now := time.Now()
		a.identify(c.Address) // also refreshes the client table
		if held, ok := a.leases.Holder(now, c.Address); ok && held.Until.Sub(now) < life/2 {
			a.leases.Extend(now, c.Address, now.Add(life))
		}
	}
	var watch sync.WaitGroup
	done := make(chan struct{})
	watch.Go(func() {
		tick := time.NewTicker(life / 4)
		defer tick.Stop()
		for {
			extend()
			select {
			case <-tick.C:
			case <-done:
				extend()
				return
			}
		}
	})
	return func() {
		close(done)
		watch.Wait()
	}
}

// leasedFile is a file that keeps its client's lease alive until it is closed.
type leasedFile struct {
	io.ReadSeekCloser
	release func()
}

func (h leasedFile) Close() error {
	h.release()
	return h.ReadSeekCloser.Close()
}

// withLease wraps open so that the lease of c is kept alive while the file is open.
func (a *service) withLease(c Client, open func() (io.ReadSeekCloser, error)) func() (io.ReadSeekCloser, error) {
	return func() (io.ReadSeekCloser, error) {
		f, err := open()
		if err != nil {
			return nil, err
		}
		return leasedFile{f, a.keepLease(c)}, nil
	}
}
