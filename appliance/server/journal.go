package server

import (
	"io"
	"net/http"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
)

// readerPatience is how long somebody may look at a page of a journal before the next is wanted.
const readerPatience = 10 * time.Minute

func (s *Server) journalRoutes() []route {
	get, post := http.MethodGet, http.MethodPost
	return []route{
		{
			method: post, path: "/v1/hosts/{host}/journal", access: operator, summary: "read journal of host",
			in: reflect.TypeFor[api.JournalQuery](), out: reflect.TypeFor[api.JournalLine](),
			stream: s.journal, media: jsonLines, recalls: true,
		},
		on(get, "/v1/node/journal", node, "wait for a reader of the journal", s.awaitJournal).atActive().
			reads("wait").orPending("Nobody has asked yet.").always(),
		{
			method: post, path: "/v1/node/journal/{reading}", access: node, summary: "send journal",
			stream: s.takeJournal, recalls: true,
		},
	}
}

// journal passes the lines of a host's journal on to an operator, as they come.
func (s *Server) journal(c *call, w http.ResponseWriter) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, c.request.Body, bodyLimit))
	if err != nil {
		return api.Invalid.Errorf("cannot read request: its body is cut short or larger than %d bytes", bodyLimit)
	}
	query := &api.JournalQuery{}
	if err := decode(body, query, false); err != nil {
		return err
	}
	if s.config.Store.Stale(c.ctx) {
		s.config.Log.Warn("an operator reads a journal; without quorum the audit log cannot record that",
			"operator", c.by.Name, "source", c.by.Source, "host", c.path("host"))
	}
	w.Header().Set("Content-Type", jsonLines)
	w.Header().Set("Cache-Control", "no-store")
	control := http.NewResponseController(w)
	return s.config.Journal.Read(c.ctx, c.by, c.path("host"), query, func(line []byte, more bool) error {
		control.SetWriteDeadline(time.Now().Add(readerPatience)) // where unsupported, TCP's own timeout is the limit
		if _, err := w.Write(line); err != nil || more {
			return err
		}
		return control.Flush()
	})
}

// awaitJournal tells a host who wants to read its journal.
func (s *Server) awaitJournal(c *call, _ *nothing) (*api.JournalRequest, error) {
	return s.config.Journal.Await(c.ctx, c.caller.ID, c.wait()), nil
}

// takeJournal takes the lines that a host sends.
func (s *Server) takeJournal(c *call, w http.ResponseWriter) error {
	var mu sync.Mutex // guards over: the connection is not touched after this returned
	over := false
	control := http.NewResponseController(w)
	stop := func() {
		mu.Lock()
		defer mu.Unlock()
		if !over {
			control.SetReadDeadline(time.Now())
		}
	}
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		over = true
	}()
	if err := s.config.Journal.Take(c.ctx, c.caller.ID, c.path("reading"), c.request.Body, stop); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
