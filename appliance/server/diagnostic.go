package server

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/rest"
)

// A controller without quorum has a diagnostic link to its hub. The link carries only the calls that
// [route.servesStale] selects, even if the quorum has returned. It carries neither the console nor the registry.

var errNotDiagnosis = &api.Problem{
	Kind: api.Conflict,
	Detail: "cannot do this through the hub: it has reached a controller without quorum, which serves only diagnosis " +
		"and recovery",
	Hint: "roost site status names the missing controllers; power them on, or check their network; " +
		api.RecoverQuorumHint,
}

// diagnosticListener marks the connections that arrive on a diagnostic link.
type diagnosticListener struct{ net.Listener }

type diagnosticConn struct{ net.Conn }

func (l diagnosticListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return diagnosticConn{conn}, nil
}

type diagnosticKey struct{}

// withDiagnostic marks the context of a connection from a [diagnosticListener].
func withDiagnostic(ctx context.Context, conn net.Conn) context.Context {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn()
	}
	if _, ok := conn.(diagnosticConn); ok {
		return context.WithValue(ctx, diagnosticKey{}, true)
	}
	return ctx
}

func isDiagnostic(ctx context.Context) bool { return ctx.Value(diagnosticKey{}) != nil }

// diagnosticHandler returns the handler of a diagnostic link. A call that it passes on is authorized as any other.
func (s *Server) diagnosticHandler() http.Handler {
	mux := http.NewServeMux()
	for _, r := range s.routes {
		next := rest.SameOrigin(s.routeHandler(r))
		mux.HandleFunc(r.Pattern(), func(w http.ResponseWriter, request *http.Request) {
			c := s.authenticate(request)
			if r.servesStale(s.isOperator(c)) {
				next.ServeHTTP(w, request)
			} else {
				rest.Fail(w, errNotDiagnosis)
			}
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { rest.Fail(w, errNotDiagnosis) })
	return mux
}
