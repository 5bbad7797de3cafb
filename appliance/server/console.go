package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// signedIn is the key of the [api.Session] for which the console calls the API. Nothing that comes over a connection
// can set it.
type signedIn struct{}

// sessionOf returns the session in which somebody calls the API through the console; nil for all other callers.
func sessionOf(ctx context.Context) *api.Session {
	s, _ := ctx.Value(signedIn{}).(*api.Session)
	return s
}

// consoleAPI is the API for people who signed in to the console. Each call takes the way of all others, with its
// checks, its limits and the audit record.
type consoleAPI struct {
	s   *Server
	mux http.Handler
}

// Call implements [console.API].
func (a consoleAPI) Call(ctx context.Context, who *api.Session, method, path string, in, out any) error {
	body := []byte(nil)
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	r, err := http.NewRequestWithContext(context.WithValue(ctx, signedIn{}, who), method, path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.RemoteAddr = net.JoinHostPort(who.Source, "0")
	answer := &inMemory{header: http.Header{}, status: http.StatusOK}
	a.mux.ServeHTTP(answer, r)
	if answer.status >= http.StatusMultipleChoices {
		problem := &api.Problem{}
		if json.Unmarshal(answer.body.Bytes(), problem) != nil {
			return errors.New("cannot call the site: its answer cannot be read")
		}
		return problem
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(answer.body.Bytes(), out)
}

// inMemory keeps an answer in memory.
type inMemory struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (a *inMemory) Header() http.Header         { return a.header }
func (a *inMemory) WriteHeader(status int)      { a.status = status }
func (a *inMemory) Write(b []byte) (int, error) { return a.body.Write(b) }

// Follow implements [console.API].
func (a consoleAPI) Follow(ctx context.Context, after int64, tell func([]api.Event) error) error {
	err := a.s.config.Store.View(ctx, func(tx *store.Tx) error {
		if after == 0 || after > tx.Revision() { // a site that was restored may have gone back
			after = tx.Revision()
		}
		return nil
	})
	if err != nil {
		return err
	}
	batches, ended := make(chan []api.Event), make(chan error, 1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { ended <- a.s.feed(ctx, after, a.s.watchable(), batches) }()
	for {
		select {
		case err := <-ended:
			return err
		case events := <-batches:
			if err := tell(events); err != nil {
				cancel()
				<-ended
				return err
			}
		}
	}
}

// issueTicket lets the caller sign in to the console with a browser.
func (s *Server) issueTicket(c *call, in *api.Ticket) (*api.Ticket, error) {
	if c.caller.Cert == nil {
		return nil, errCertificate
	}
	own, err := s.own()
	if err != nil {
		return nil, err
	}
	out, err := s.config.Trust.IssueTicket(c.ctx, c.by, c.caller.Fingerprint, in)
	if err != nil {
		return nil, err
	}
	out.Certificate = images.DigestOf(own.Certificate[0])
	if addresses := *s.floating.Load(); len(addresses) > 0 {
		out.Floating = addresses[0].String()
	}
	return out, nil
}

var errCertificate = api.Denied.Errorf("cannot do this from the console: it needs an operator's certificate")
