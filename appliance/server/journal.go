package server

import (
	"net/http"
	"reflect"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/journal"
	"roost/appliance/rest"
)

// pagerTimeout limits a write of a host's output. It is long because a user's pager stops reading while it shows a
// page.
const pagerTimeout = 10 * time.Minute

func (s *Server) journalRoutes() []route {
	post := http.MethodPost
	routes := []route{
		onStream(post, "/v1/hosts/{host}/journal", operator, "readJournalOfHost", s.readJournal).
			audited("read journal of host").anySession().allowStale(),
		onStream(post, "/v1/hosts/{host}/shell/recordings", admin, "readShellRecordings", s.readRecordings).
			audited("read shell recordings of host").withoutBrowsers(),
	}
	for i, r := range routes {
		r.In = reflect.TypeFor[api.JournalQuery]()
		r.Out = reflect.TypeFor[api.JournalLine]()
		routes[i] = r.optionalBody().producing(rest.JSONLines)
	}
	return routes
}

func (s *Server) readJournal(c *call, w http.ResponseWriter) error {
	return streamJournal(c, w, journal.Manager{Broker: s.config.Remote})
}

func (s *Server) readRecordings(c *call, w http.ResponseWriter) error {
	return streamJournal(c, w, journal.Manager{Broker: s.config.Remote, Recordings: true})
}

// streamJournal streams the lines of a host's journal to an operator.
func streamJournal(c *call, w http.ResponseWriter, m journal.Manager) error {
	query, err := readOptionalBody[api.JournalQuery](c, w)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", rest.JSONLines)
	w.Header().Set("Cache-Control", "no-store")
	control := http.NewResponseController(w)
	return m.Read(c.ctx, c.by, c.path("host"), query, func(line []byte, more bool) error {
		control.SetWriteDeadline(time.Now().Add(pagerTimeout)) // if unsupported, the TCP timeout applies
		if _, err := w.Write(line); err != nil || more {
			return err
		}
		return control.Flush()
	})
}

// readOptionalBody decodes the JSON body of a request for a stream.
func readOptionalBody[In any](c *call, w http.ResponseWriter) (*In, error) {
	request := rest.Operation{In: reflect.TypeFor[In](), BodyOptional: true}
	body, err := request.ReadBody(w, c.request)
	if err != nil {
		return nil, err
	}
	in, err := request.Decode(body)
	if err != nil {
		return nil, err
	}
	return in.(*In), nil
}
