package server

import (
	"io"
	"net/http"
	"time"

	"roost/appliance/backup/data"
	"roost/appliance/rest"
)

// transferRoutes move disks between hosts and the active controller, for backups of data. Each transfer is bound to an
// order for the calling host.
func (a dataAPI) transferRoutes() []route {
	const path = "/v1/node/disks"
	return []route{
		onStream(http.MethodPut, path, node, "uploadDisks", a.receiveDisks).
			audited("upload disks").reads("id").consuming(rest.Bytes).forAllHosts(),
		onStream(http.MethodGet, path, node, "downloadDisks", a.sendDisks).
			reads("id").producing(rest.Bytes).activeOnly().forAllHosts(),
	}
}

func (a dataAPI) receiveDisks(c *call, w http.ResponseWriter) error {
	err := a.manager.Receive(c.caller.ID, c.request.URL.Query().Get("id"), &peer{w: w, body: c.request.Body})
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (a dataAPI) sendDisks(c *call, w http.ResponseWriter) error {
	w.Header().Set("Content-Type", rest.Bytes)
	host := &peer{w: w}
	if err := a.manager.Send(c.caller.ID, c.request.URL.Query().Get("id"), host); !host.written {
		return err
	}
	return nil // after a failure, the stream has no trailer
}

// peer is the host of a transfer. The time for which it waits for the target does not count as a stall.
type peer struct {
	w       http.ResponseWriter
	body    io.Reader
	written bool
}

func (p *peer) Read(b []byte) (int, error) {
	control := http.NewResponseController(p.w)
	control.SetReadDeadline(time.Now().Add(data.StallTimeout)) // if unsupported, the TCP timeout applies
	defer control.SetReadDeadline(time.Time{})
	return p.body.Read(b)
}

func (p *peer) Write(b []byte) (int, error) {
	control := http.NewResponseController(p.w)
	control.SetWriteDeadline(time.Now().Add(data.StallTimeout))
	defer control.SetWriteDeadline(time.Time{})
	p.written = true
	return p.w.Write(b)
}
