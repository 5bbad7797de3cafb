package server

import (
	"net/http"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/rest"
)

// remoteRoutes carry operators' requests to hosts. They are named for the journal, the only request of release 0.4.
func (s *Server) remoteRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/node/journal", node, "waitForAReaderOfTheJournal", s.awaitRequest).activeOnly().
			reads("wait").orPending("There is no request yet.").allowStale().forAllHosts(),
		onStream(http.MethodPost, "/v1/node/journal/{reading}", node, "sendJournal", s.receiveResponse).
			audited("send journal").consuming(rest.JSONLines).allowStale().forAllHosts(),
	}
}

// awaitRequest returns the next request to the calling host.
func (s *Server) awaitRequest(c *call, _ *nothing) (*api.RemoteRequest, error) {
	return s.config.Remote.Await(c.ctx, c.caller.ID, c.wait()), nil
}

// receiveResponse receives the lines that a host sends, and responds with the operator's input, if there is any.
func (s *Server) receiveResponse(c *call, w http.ResponseWriter) error {
	input := &flusher{w: w}
	err := s.config.Remote.Receive(c.ctx, c.caller.ID, c.path("reading"), remote.Conn{
		Output: c.request.Body, Input: input,
		Interrupt: func() {
			control := http.NewResponseController(w)
			control.SetReadDeadline(time.Now())
			control.SetWriteDeadline(time.Now().Add(clientTimeout))
		},
	})
	if err == nil && !input.started {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// flusher sends each write at once.
type flusher struct {
	w       http.ResponseWriter
	timeout time.Duration // limit of each write; 0: none
	started bool          // the status of the response was sent
}

func (f *flusher) Write(data []byte) (int, error) {
	f.started = true
	control := http.NewResponseController(f.w)
	if f.timeout > 0 {
		control.SetWriteDeadline(time.Now().Add(f.timeout)) // if unsupported, the TCP timeout applies
		defer control.SetWriteDeadline(time.Time{})         // it would also reset an idle stream
	}
	n, err := f.w.Write(data)
	if err != nil {
		return n, err
	}
	return n, control.Flush()
}
