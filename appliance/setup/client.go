package setup

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"roost/appliance/api"
)

const handshakeTimeout = 20 * time.Second

// Client is an operator's connection to one machine.
type Client struct {
	Key  string // the public machine key; later connections must have the same
	Code string // see [Code]; needed after [ErrCode]

	transport *http.Transport
}

// Dial connects to a machine, as the holder of the site's root key or of an admin's key. The caller must verify
// [Client.Key].
func Dial(ctx context.Context, dial func(context.Context) (net.Conn, error), key *ecdsa.PrivateKey) (*Client, error) {
	own, err := selfSigned(key, "operator")
	if err != nil {
		return nil, err
	}
	connect := func(ctx context.Context, want string) (*tls.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		raw, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(raw, &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*own},
			InsecureSkipVerify: true, // VerifyConnection replaces the default verification
			VerifyConnection:   func(state tls.ConnectionState) error { return checkServer(state, want) },
		})
		if err := conn.HandshakeContext(ctx); err != nil {
			raw.Close()
			return nil, err
		}
		return conn, nil
	}
	first, err := connect(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("cannot reach the machine: %w", err)
	}
	defer first.NetConn().Close()
	machine := keyOf(first.ConnectionState().PeerCertificates)
	return &Client{Key: machine, transport: &http.Transport{
		DialTLSContext:  func(ctx context.Context, _, _ string) (net.Conn, error) { return connect(ctx, machine) },
		IdleConnTimeout: 10 * time.Second, ResponseHeaderTimeout: 2 * time.Minute,
	}}, nil
}

func checkServer(state tls.ConnectionState, want string) error {
	switch key := keyOf(state.PeerCertificates); {
	case key == "" || state.PeerCertificates[0].Subject.CommonName != commonName:
		return errors.New("a server responds that does not wait for an installation or a recovery key")
	case want != "" && key != want:
		return errors.New("a machine with another fingerprint responds")
	}
	return nil
}

// Close closes the connection.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// Machine returns the machine's description, with the keys for one grant.
func (c *Client) Machine(ctx context.Context) (*Machine, error) {
	out := &Machine{}
	return out, c.do(ctx, http.MethodGet, machinePath, nil, out)
}

// Install starts an installation, which continues without the client.
func (c *Client) Install(ctx context.Context, r *Request) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPut, installationPath, body, &Status{})
}

// Status returns the machine's progress.
func (c *Client) Status(ctx context.Context) (out Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	err = c.do(ctx, http.MethodGet, installationPath, nil, &out)
	return out, err
}

func (c *Client) do(ctx context.Context, method, path string, body []byte, out any) error {
	request, err := http.NewRequestWithContext(ctx, method, "https://machine.roost.internal"+path,
		bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set(codeHeader, proveCode(c.Code, c.Key))
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("cannot reach the machine: %v", err) // a problem of the hub is no refusal of the machine
	}
	defer response.Body.Close()
	problem := &api.Problem{}
	if response.StatusCode != http.StatusOK {
		out = problem
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, 8<<20))
	if err == nil {
		err = json.Unmarshal(text, out)
	}
	api.AddCodes(problem)
	switch {
	case err != nil:
		return fmt.Errorf("cannot read the machine's response: %w", err)
	case problem.Code == api.CodeScreenCodeNeeded:
		return ErrCode
	case response.StatusCode != http.StatusOK:
		return problem
	}
	return nil
}
