package serve

import (
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"roost/appliance/backup/repository"
	"roost/appliance/backup/worker"
)

func (s *server) serveDirectory(ctx context.Context, r *worker.Directory) error {
	switch {
	case r.Archive && r.Item != nil:
		return s.saveArchive(ctx, r)
	case r.Archive:
		return s.sendArchive(ctx, r)
	}
	files := &servedFiles{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", r.Socket)
		},
	}}
	defer files.CloseIdleConnections()
	defer files.closeBody()
	if r.Item != nil {
		return s.saver(ctx, r.Item)(&repository.Tree{
			Entries: func(yield func(*repository.Entry, error) bool) {
				for _, e := range entriesOf(r.Files, time.Now()) {
					if !yield(e, nil) {
						return
					}
				}
			},
			Open: func(e *repository.Entry) (io.Reader, error) { return files.send(ctx, http.MethodGet, e, nil) },
			Complete: func(e, last *repository.Entry) error {
				e.ModTime = last.ModTime
				return nil
			},
		})
	}
	b, err := s.findTree(ctx, r.Backup)
	if err != nil {
		return err
	}
	return s.repository.ReadTree(ctx, b, func(e *repository.Entry, content io.Reader) (err error) {
		if _, wanted := r.Files[string(e.Path)]; wanted {
			_, err = files.send(ctx, http.MethodPut, e, content)
		}
		return err
	})
}

// entriesOf returns the entries of files and of their directories, in the order of a tree.
func entriesOf(files map[string]worker.File, now time.Time) []*repository.Entry {
	const directory, file = repository.TypeDirectory | 0o700, repository.TypeFile | 0o600
	byPath := map[string]*repository.Entry{}
	for path, f := range files {
		byPath[path] = &repository.Entry{Mode: file, Size: f.Size, Version: f.Version}
		for path != "" {
			path = path[:strings.LastIndex(path[:len(path)-1], "/")+1]
			byPath[path] = &repository.Entry{Mode: directory}
		}
	}
	var entries []*repository.Entry
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		e := byPath[path]
		e.Path = repository.Bytes(path)
		e.ModTime = [2]int64{now.Unix()}
		entries = append(entries, e)
	}
	return entries
}

// servedFiles is the client of the control plane's socket.
type servedFiles struct {
	*http.Transport
	body io.Closer // body of the last response
}

// send returns the body of the response, which is valid until the next call. The server closes the connection if it
// fails.
func (f *servedFiles) send(ctx context.Context, method string, e *repository.Entry, body io.Reader) (io.Reader, error) {
	f.closeBody()
	target := url.URL{Scheme: "http", Host: "control", Path: "/" + string(e.Path)}
	request, err := http.NewRequestWithContext(ctx, method, target.String(), body)
	if err != nil {
		return nil, err
	}
	response, err := f.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	f.body = response.Body
	return response.Body, nil
}

func (f *servedFiles) closeBody() {
	if f.body != nil {
		f.body.Close()
	}
}
