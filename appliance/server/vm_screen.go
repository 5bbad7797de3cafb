package server

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"

	"roost/appliance/api"
	"roost/images/sleep"
)

// screenPing is the interval of the pings that keep an idle screen open through NAT, and that detect a lost client.
const screenPing = 30 * time.Second

// vmScreen relays between a WebSocket and the VNC server of a VM.
func (a vmAPI) vmScreen(c *call, w http.ResponseWriter) error {
	if err := checkUpgrade(c.request); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	screen, err := a.vms.Screen(ctx, c.by, c.path("vm"))
	if err != nil {
		return err
	}
	defer screen.Close()
	conn, err := websocket.Accept(w, c.request, &websocket.AcceptOptions{Subprotocols: []string{"binary"}})
	if err != nil {
		return nil // Accept has responded
	}
	defer conn.CloseNow()
	client := websocket.NetConn(ctx, conn, websocket.MessageBinary)
	var relays sync.WaitGroup
	defer relays.Wait()
	relays.Go(func() { io.Copy(screen, client); cancel() })
	relays.Go(func() { io.Copy(client, screen); cancel() })
	for sleep.For(ctx, screenPing) {
		within, done := context.WithTimeout(ctx, 4*screenPing) // the pong waits behind an update of the screen
		if conn.Ping(within) != nil {
			cancel()
		}
		done()
	}
	return nil
}

// checkUpgrade refuses a request that is no WebSocket, or that another site's page has made. Browsers send their
// cookie or certificate with those, and [http.CrossOriginProtection] admits every GET.
func checkUpgrade(r *http.Request) error {
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return api.Invalid.Errorf("cannot open the screen: it needs a WebSocket over HTTP/1.1; run roost vm console")
	}
	if origin := r.Header.Get("Origin"); origin != "" {
		if u, err := url.Parse(origin); err != nil || !strings.EqualFold(u.Host, r.Host) {
			return api.Denied.Errorf("cannot serve request: cross-origin requests are not allowed")
		}
	}
	return nil
}
