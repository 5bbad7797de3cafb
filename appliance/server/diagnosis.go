package server

import (
	"encoding/json"
	"net/http"
	"reflect"

	"roost/appliance/api"
	"roost/appliance/manager/fault/diagnosis"
	"roost/appliance/rest"
)

// diagnosisRoutes examine a host. Those for admins need a quorum: without one, they could not be audited, and this
// controller might not know that the admin was removed.
func (s *Server) diagnosisRoutes() []route {
	post := http.MethodPost
	capture := onStream(post, "/v1/hosts/{host}/capture", admin, "capturePackets", s.capture).
		audited("request capture on host").optionalBody().producing(rest.Bytes)
	capture.In = reflect.TypeFor[api.CaptureRequest]()
	capture.auditsErrors = true
	shell := onStream(post, "/v1/hosts/{host}/shell", admin, "openShell", s.shell).
		audited("request root shell on host").withoutBrowsers().consuming(rest.JSONLines).producing(rest.JSONLines)
	shell.Out = reflect.TypeFor[api.Output]()
	shell.auditsErrors = true
	return []route{
		on(http.MethodGet, "/v1/hosts/{host}/disk-usage", operator, "showDiskUsage", s.diskUsage).
			withoutSecrets().activeOnly().allowStale(),
		on(post, "/v1/hosts/{host}/ping", operator, "pingFromHost", s.ping).
			audited("ping from host").anySession().allowStale(),
		capture,
		shell,
	}
}

func (s *Server) diagnoses() diagnosis.Manager {
	return diagnosis.Manager{Broker: s.config.Remote, Store: s.config.Store}
}

func (s *Server) diskUsage(c *call, _ *nothing) (*api.DiskUsage, error) {
	return s.diagnoses().DiskUsage(c.ctx, c.path("host"))
}

func (s *Server) ping(c *call, in *api.PingRequest) (*api.PingResult, error) {
	return s.diagnoses().Ping(c.ctx, c.by, c.path("host"), in)
}

// capture streams a capture. Once that has begun, its result is in a trailer.
func (s *Server) capture(c *call, w http.ResponseWriter) error {
	in, err := readOptionalBody[api.CaptureRequest](c, w)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", rest.Bytes)
	w.Header().Set("Cache-Control", "no-store")
	out := &flusher{w: w, timeout: pagerTimeout}
	summary, err := s.diagnoses().Capture(c.ctx, c.by, c.path("host"), *in, func(data []byte) error {
		_, err := out.Write(data)
		return err
	})
	switch {
	case err == nil:
		w.Header().Set(http.TrailerPrefix+api.CaptureEndTrailer, summary)
	case out.started:
		w.Header().Set(http.TrailerPrefix+api.CaptureErrorTrailer, api.Sanitize(err.Error(), 1000))
	default:
		return err
	}
	return nil
}

// shell relays a root shell in the bodies of a request and its response.
func (s *Server) shell(c *call, w http.ResponseWriter) error {
	if c.request.ProtoMajor < 2 {
		return api.Invalid.Errorf("cannot open a shell: it needs HTTP/2; run roost host shell")
	}
	w.Header().Set("Content-Type", rest.JSONLines)
	w.Header().Set("Cache-Control", "no-store")
	lines := json.NewEncoder(&flusher{w: w, timeout: pagerTimeout})
	return s.diagnoses().Shell(c.ctx, c.by, c.path("host"), diagnosis.Terminal{
		Input:  c.request.Body,
		Output: func(part *api.Output) error { return lines.Encode(part) },
	})
}
