package command

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/trust"
)

// TestConsoleProxyWithFalseSite has a hub that answers a call itself. It must not get the sign-in ticket.
func TestConsoleProxyWithFalseSite(t *testing.T) {
	impostor := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the impostor has received %s", r.URL)
	}))
	defer impostor.Close()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	authority, err := trust.NewRoot("shop", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	site, err := client.New(client.Config{URL: impostor.URL, Root: []byte(authority.RootPEM())})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	for host, want := range map[string]int{
		"shop.localhost:1": http.StatusBadGateway, "rebound.example:1": http.StatusMisdirectedRequest,
	} {
		response := httptest.NewRecorder()
		request := httptest.NewRequest(http.MethodPost, "http://"+host+"/enter/ticket", nil)
		if consoleProxy(site, "shop.localhost:1").ServeHTTP(response, request); response.Code != want {
			t.Errorf("%s: got %d, want %d: %s", host, response.Code, want, response.Body)
		}
	}
}
