package data

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"roost/appliance/backup/worker"
)

// fileServer writes a file that backupd saves, or reads one that it restores.
type fileServer func(path string, to io.Writer, from io.Reader) error

// callDirectory sends a request to backupd, and serves its files meanwhile.
func (r *run) callDirectory(request worker.Directory, serve fileServer) error {
	dir, err := os.MkdirTemp("", "files")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	request.Socket = filepath.Join(dir, "socket")
	listener, err := net.Listen("unix", request.Socket)
	if err != nil {
		return err
	}
	var failure atomic.Pointer[error]
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		path := strings.TrimPrefix(in.URL.Path, "/")
		err := serve(path, w, in.Body)
		if err == nil {
			return
		}
		if in.Context().Err() == nil { // otherwise backupd has closed the connection, and has the cause
			failure.Store(new(fmt.Errorf("%s: %w", path, err)))
		}
		panic(http.ErrAbortHandler) // an error page could be mistaken for the rest of the file
	})}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer server.Close()
	serving.Go(func() { _ = server.Serve(listener) }) // the request fails if this does
	_, err = r.worker.Call(worker.Request{Directory: &request})
	if cause := failure.Load(); err != nil && cause != nil && !errors.Is(err, worker.ErrStopped) {
		return *cause
	}
	return err
}
