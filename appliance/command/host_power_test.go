package command

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/trust"
)

// serveSite serves a handler as a site's API, and returns the file with an operator's context.
func serveSite(t *testing.T, handler http.HandlerFunc) string {
	key, err1 := certificate.NewKey()
	root, err2 := trust.NewRoot("lab", key, time.Now())
	own, err3 := root.Server([]net.IP{net.IPv4(127, 0, 0, 1)}, time.Now())
	operator, err4 := root.Operator(key.Public(), "ann", time.Now())
	private, err5 := trust.EncodeKey(key)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{Certificates: []tls.Certificate{*own}}
	server.StartTLS()
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "lab.json")
	context := client.Context{
		Site: "lab", URL: server.URL, Root: root.RootPEM(), Certificate: operator, Key: string(private),
	}
	if err := context.Save(path); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPowerStatus(t *testing.T) {
	refusal := func(kind api.Kind, status int) *api.Problem {
		return &api.Problem{Kind: kind, Status: status, Detail: "refused: " + string(kind)}
	}
	on := &api.BMC{State: api.BMCOK, Power: api.PowerOn}
	off := &api.BMC{State: api.BMCOK, Power: api.PowerOff}
	silent := &api.BMC{State: api.BMCUnreachable, Power: api.PowerOn, Problem: "no response"}
	for name, test := range map[string]struct {
		stored, polled any
		want           string
		fails          bool
	}{
		"the present state": {on, off, "worker-0 off", false},
		"a reader":          {on, refusal(api.Denied, http.StatusForbidden), "worker-0 on", false},
		"a silent BMC":      {on, silent, "no response", true},
		"a failed poll":     {on, refusal(api.Conflict, http.StatusConflict), "refused", true},
		"no BMC":            {refusal(api.NotFound, http.StatusNotFound), nil, "refused", true},
	} {
		site := serveSite(t, func(w http.ResponseWriter, r *http.Request) {
			response := map[string]any{
				"GET /v1/hosts/worker-0/bmc": test.stored, "POST /v1/hosts/worker-0/bmc/check": test.polled,
			}[r.Method+" "+r.URL.Path]
			if problem, failed := response.(*api.Problem); failed {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(problem.Status)
			} else if response == nil {
				t.Errorf("%s: the command sends %s %s", name, r.Method, r.URL)
			}
			json.NewEncoder(w).Encode(response)
		})
		c := hostPowerCommand()
		out := &strings.Builder{}
		c.Flags().String("site", site, "")
		c.SetArgs([]string{"worker-0", "status"})
		c.SetOut(out)
		c.SetErr(out)
		c.SilenceUsage = true
		err := c.ExecuteContext(t.Context())
		if (err != nil) != test.fails || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), test.want) {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}
