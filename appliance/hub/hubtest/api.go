package hubtest

import (
	"crypto/tls"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/rest"
	"roost/appliance/spec"
)

// Serve answers the site's calls with a handler, until the result is closed. Call it before Start.
func (s *Site) Serve(handler http.Handler) (io.Closer, error) {
	own, err := s.Authority.Server(nil, time.Now())
	if err != nil {
		return nil, err
	}
	server := &http.Server{
		Handler: handler, ErrorLog: log.New(io.Discard, "", 0),
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{*own}, ClientAuth: tls.RequestClientCert},
	}
	s.Calls = link.NewListener(api.HubSource)
	go server.ServeTLS(s.Calls, "", "") // it fails when the server is closed
	return server, nil
}

// PlanHandler serves the routes that roost fleet apply uses, without guards. It refuses a configuration if check fails,
// and otherwise returns an empty plan.
func (s *Site) PlanHandler(check func(*spec.SiteConfig) error) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/site/config", func(w http.ResponseWriter, r *http.Request) {
		config, _ := configs{s}.Show(r.Context()) // it cannot fail
		rest.WriteJSON(w, config)
	})
	mux.HandleFunc("POST /v1/site/config/plan", func(w http.ResponseWriter, r *http.Request) {
		var want spec.SiteConfig
		err := json.NewDecoder(r.Body).Decode(&want)
		if err == nil {
			err = check(&want)
		}
		if err != nil {
			rest.Fail(w, api.Invalid.Wrap(err))
			return
		}
		rest.WriteJSON(w, api.ConfigPlan{})
	})
	return mux
}
