package command

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// proxyConsole serves a site's console on the loopback until the command is interrupted. Each site has its own host
// name, because cookies ignore ports.
//
// This process verifies the site's certificate, and the browser uses plain HTTP, which it treats as secure on
// localhost. With TLS the browser would always warn, so its user would also accept a stolen hub's certificate.
func proxyConsole(c *cobra.Command, own *client.Context, ticket *api.Ticket, o linkOptions) error {
	// Without the operator's key, because each user of this computer can connect to the port.
	site, err := own.Client(func(config *client.Config) { config.Certificate = nil })
	if err != nil {
		return err
	}
	defer site.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("cannot serve the console: %w", err)
	}
	defer listener.Close()
	host := fmt.Sprintf("%s.localhost:%d", own.Site, listener.Addr().(*net.TCPAddr).Port)
	shown := consoleLink{
		URL: "http://" + host + "/enter/" + ticket.Ticket + o.query, Expires: ticket.Expires,
		Certificate: ticket.Certificate,
	}
	if o.format != "table" {
		err = cli.Table{Value: shown}.Print(c.OutOrStdout(), o.format)
	} else {
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s\n\nThe link works once, within 5 minutes.\n", shown.URL)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(c.ErrOrStderr(), "The console works while this command runs; Ctrl-C ends it.")
	if runtime.GOOS == "darwin" {
		fmt.Fprintln(c.ErrOrStderr(), "If Safari cannot open the link or sign in, use Chrome or Firefox.")
	}
	server := &http.Server{Handler: consoleProxy(site, host), ReadHeaderTimeout: time.Minute}
	defer context.AfterFunc(c.Context(), func() { server.Close() })()
	if err := server.Serve(listener); c.Context().Err() == nil {
		return fmt.Errorf("cannot serve the console: %w", err)
	}
	return nil
}

// consoleProxy passes the requests for one host name to a site. Another name would be an attempt at DNS rebinding.
func consoleProxy(site *client.Client, host string) http.Handler {
	target, _ := url.Parse(site.URL()) // the client has validated it
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, Transport: site.MultiplexedTransport(),
		ErrorLog: log.New(io.Discard, "", 0), // a page reports that its live updates have ended
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, "cannot reach the site: "+err.Error(), http.StatusBadGateway)
		},
	}
	sockets := *proxy
	sockets.Transport = site.Transport() // HTTP/2 cannot upgrade
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != host {
			http.Error(w, "cannot serve this host name; use the link of roost console", http.StatusMisdirectedRequest)
			return
		}
		if r.Header.Get("Upgrade") != "" {
			if r.Header.Get("Origin") == "http://"+host { // the site refuses any origin but its own
				r.Header.Del("Origin")
			}
			sockets.ServeHTTP(w, r)
			return
		}
		proxy.ServeHTTP(w, r)
	})
}
