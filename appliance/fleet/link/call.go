package link

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
)

// FrameSize limits each write to a link, in bytes. The buffers of HTTP/2 and of both TLS layers grow to the largest
// frame and never shrink, but each frame costs CPU time.
type FrameSize int

// Sizes of frames.
const (
	SiteFrames   FrameSize = 2 << 10  // a hub has thousands of these links
	PersonFrames FrameSize = 16 << 10 // these links are few, and one may carry the calls to all sites
)

// Call sends a full-duplex request and returns it as a connection. ctx limits only the setup.
func (c *Client) Call(ctx context.Context, path string) (net.Conn, error) {
	lifetime, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	body, up := io.Pipe()
	down, err := c.Stream(lifetime, http.MethodPost, path, body)
	stop()
	if err != nil {
		cancel()
		return nil, err
	}
	near, far := net.Pipe() // it has deadlines, which TLS needs
	frames := frameWriter{up, cmp.Or(c.config.Frames, SiteFrames), func() error { return nil }}
	go func() {
		io.Copy(frames, far)     // ends when either side closes
		up.Close()               // the hub then ends its response
		io.Copy(io.Discard, far) // see Serve
	}()
	go func() {
		io.Copy(far, down)
		far.Close()
		io.Copy(io.Discard, down) // cancelling earlier would drop data that is still being sent
		cancel()
		down.Close()
	}()
	return near, nil
}

// Serve is the hub's side of a call. It connects the request to peer until either ends, and closes peer.
func Serve(w http.ResponseWriter, r *http.Request, peer net.Conn, size FrameSize) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.WriteHeader(http.StatusOK)
	http.NewResponseController(w).Flush() // a failure ends the copies
	defer context.AfterFunc(r.Context(), func() { peer.Close() })()
	var up sync.WaitGroup
	up.Go(func() {
		io.CopyBuffer(peer, r.Body, make([]byte, PersonFrames))
		peer.Close()
		io.Copy(io.Discard, r.Body) // a sender that is blocked may never read the rest of the response
	})
	io.CopyBuffer(Writer(w, size), peer, make([]byte, size))
	peer.Close()
	r.Body.Close()
	up.Wait()
}

// Writer returns a writer for the body of a long response on a link. It sends each write at once.
func Writer(w http.ResponseWriter, size FrameSize) io.Writer {
	return frameWriter{w, size, http.NewResponseController(w).Flush}
}

// frameWriter writes and flushes one frame at a time.
type frameWriter struct {
	to    io.Writer
	size  FrameSize
	flush func() error
}

func (f frameWriter) Write(p []byte) (written int, err error) {
	for frame := range slices.Chunk(p, int(f.size)) {
		n, err := f.to.Write(frame)
		written += n
		if err == nil {
			err = f.flush()
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// Join copies bytes between two connections until one of them or ctx ends, and closes both.
func Join(ctx context.Context, a, b io.ReadWriteCloser) {
	closeBoth := func() { a.Close(); b.Close() }
	defer context.AfterFunc(ctx, closeBoth)()
	var other sync.WaitGroup
	other.Go(func() {
		io.Copy(a, b)
		closeBoth()
	})
	io.Copy(b, a)
	closeBoth()
	other.Wait()
}
