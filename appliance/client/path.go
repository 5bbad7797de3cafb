package client

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
)

// Sizes that make [Client.CheckPath] exchange several jumbo frames each way.
const (
	pathPadding  = 24 << 10 // controllers accept headers of 32 KiB
	pathResponse = 64 << 10 // the TLS records of a response start small, and reach 12 KiB by then
)

// CheckPath opens a new connection to the controller that responded last, exchanges full-size packets with it in both
// directions, and returns its address. It requests the OpenAPI document with a large header.
func (c *Client) CheckPath(ctx context.Context) (controller netip.Addr, err error) {
	request, err := http.NewRequest(http.MethodGet, c.URL()+"/v1/openapi.json", nil)
	if err != nil {
		return controller, err
	}
	request.Header.Set("User-Agent", c.agent)
	request.Header.Set("Roost-Padding", strings.Repeat("0", pathPadding))
	var message bytes.Buffer // a single write; several would become small segments
	if err := request.Write(&message); err != nil {
		return controller, err
	}
	conf := c.tls.Clone()
	conf.DynamicRecordSizingDisabled = true
	conn, err := c.controllers.dialTLS(ctx, conf, request.URL.Host)
	if err != nil {
		return controller, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var response *http.Response
	if _, err = conn.Write(message.Bytes()); err == nil {
		response, err = http.ReadResponse(bufio.NewReader(conn), request)
	}
	if err == nil && response.StatusCode != http.StatusOK {
		err = problem(response)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, io.LimitReader(response.Body, pathResponse))
	}
	if ctx.Err() != nil {
		return controller, fmt.Errorf("no response from %s", request.URL.Host)
	}
	remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // zero if the dialer is not TCP
	return remote.Addr().Unmap(), err
}

// Peers returns endpoints of the other online hosts.
func (c *Client) Peers(ctx context.Context) (peers []netip.AddrPort, err error) {
	endpoints, _, err := list[string](ctx, c, "/v1/node/peers")
	for _, text := range endpoints {
		if peer, err := netip.ParseAddrPort(text); err == nil {
			peers = append(peers, peer)
		}
	}
	return peers, err
}

// ControllerAddresses returns the addresses of the known controllers.
func (c *Client) ControllerAddresses() (addresses []netip.Addr) {
	for _, text := range c.controllers.endpoints() {
		if endpoint, err := netip.ParseAddrPort(text); err == nil {
			addresses = append(addresses, endpoint.Addr())
		}
	}
	return addresses
}
