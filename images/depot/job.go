package depot

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"roost/images"
)

// keepAlive is the interval of the newlines that precede a jobResult.
const keepAlive = 5 * time.Second

// jobResult ends the response to a request that can take minutes.
type jobResult struct {
	Error string `json:"error,omitempty"`
}

// serveJob runs work on a release after any other job, keeps the connection alive meanwhile, and sends the result.
func (g *Registry) serveJob(w http.ResponseWriter, name string, release images.Digest, work func() error) {
	done := make(chan error)
	go func() {
		g.jobs.Lock()
		defer g.jobs.Unlock()
		done <- work()
	}()
	w.Header().Set("Content-Type", "application/json")
	for tick := time.Tick(keepAlive); ; {
		select {
		case <-tick:
			_, _ = io.WriteString(w, "\n") // a disconnection cancels the context
			_ = http.NewResponseController(w).Flush()
		case err := <-done:
			var result jobResult
			if err != nil {
				result.Error = err.Error()
				g.config.Logger.Warn("registry job failed", "job", name, "release", release, "error", err)
			}
			_ = json.NewEncoder(w).Encode(result) // the client may have disconnected
			return
		}
	}
}

// runJob sends a request that serveJob answers, and waits for the result.
func (s *remote) runJob(ctx context.Context, q request) (result jobResult, err error) {
	watch := newSendWatchdog(ctx, s.retry.stall)
	defer watch.cancel(nil)
	q.want = []int{http.StatusOK}
	resp, err := s.do(watch.ctx, q)
	if err == nil {
		defer resp.Body.Close()
		err = json.NewDecoder(watch.reader(io.LimitReader(resp.Body, maxManifest))).Decode(&result)
	}
	if err != nil && errors.Is(context.Cause(watch.ctx), ErrStalled) {
		err = ErrStalled
	}
	return result, err
}
