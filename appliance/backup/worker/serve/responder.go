package serve

import (
	"encoding/json"
	"sync"
	"time"

	"roost/appliance/backup/worker"
)

// progressInterval is the shortest time between two reports of progress.
const progressInterval = time.Minute

// responder writes responses. It is safe for concurrent use.
type responder struct {
	mu   sync.Mutex
	to   *json.Encoder
	last time.Time // time of the last response
}

func (r *responder) send(response worker.Response) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = time.Now()
	return r.to.Encode(response)
}

// progress reports that the present request has completed some work.
func (r *responder) progress() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.last) >= progressInterval {
		r.last = time.Now()
		_ = r.to.Encode(worker.Response{Progress: true}) // the last response fails if this does
	}
}

// WriteAt sends a chunk of a disk.
func (r *responder) WriteAt(p []byte, offset int64) (int, error) {
	return len(p), r.send(worker.Response{Data: p, Offset: &offset})
}
