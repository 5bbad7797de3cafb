package server

import (
	"net/http"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/rest"
)

// journalWriteTimeout is long because a user's pager stops reading while it shows a page.
const journalWriteTimeout = 10 * time.Minute

func (s *Server) journalRoutes() []route {
	get := http.MethodGet
	post := http.MethodPost
	read := onStream(post, "/v1/hosts/{host}/journal", operator, "readJournalOfHost", s.journal).
		audited("read journal of host").anySession().optionalBody().producing(rest.JSONLines).allowStale()
	read.In = reflect.TypeFor[api.JournalQuery]()
	read.Out = reflect.TypeFor[api.JournalLine]()
	return []route{
		read,
		on(get, "/v1/node/journal", node, "waitForAReaderOfTheJournal", s.awaitJournal).activeOnly().
			reads("wait").orPending("There is no request yet.").allowStale().forAllHosts(),
		onStream(post, "/v1/node/journal/{reading}", node, "sendJournal", s.receiveJournal).
			audited("send journal").consuming(rest.JSONLines).allowStale().forAllHosts(),
	}
}

// journal streams the lines of a host's journal to an operator.
func (s *Server) journal(c *call, w http.ResponseWriter) error {
	request := rest.Operation{In: reflect.TypeFor[api.JournalQuery](), BodyOptional: true}
	body, err := request.ReadBody(w, c.request)
	if err != nil {
		return err
	}
	in, err := request.Decode(body)
	if err != nil {
		return err
	}
	query := in.(*api.JournalQuery)
	if s.config.Store.Stale(c.ctx) {
		s.config.Log.Warn("cannot audit a journal request without quorum",
			"operator", c.by.Name, "source", c.by.Source, "host", c.path("host"))
	}
	w.Header().Set("Content-Type", rest.JSONLines)
	w.Header().Set("Cache-Control", "no-store")
	control := http.NewResponseController(w)
	return s.config.Journal.Read(c.ctx, c.by, c.path("host"), query, func(line []byte, more bool) error {
		control.SetWriteDeadline(time.Now().Add(journalWriteTimeout)) // if unsupported, the TCP timeout applies
		if _, err := w.Write(line); err != nil || more {
			return err
		}
		return control.Flush()
	})
}

// awaitJournal returns the next request for the calling host's journal.
func (s *Server) awaitJournal(c *call, _ *nothing) (*api.JournalRequest, error) {
	return s.config.Journal.Await(c.ctx, c.caller.ID, c.wait()), nil
}

// receiveJournal receives the lines that a host sends.
func (s *Server) receiveJournal(c *call, w http.ResponseWriter) error {
	var mu sync.Mutex // guards done: the connection must not be used after the handler returns
	done := false
	control := http.NewResponseController(w)
	stop := func() {
		mu.Lock()
		defer mu.Unlock()
		if !done {
			control.SetReadDeadline(time.Now())
		}
	}
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		done = true
	}()
	if err := s.config.Journal.Receive(c.ctx, c.caller.ID, c.path("reading"), c.request.Body, stop); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
