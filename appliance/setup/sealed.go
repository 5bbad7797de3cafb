package setup

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
)

const sealedPath = "/v1/setup/sealed"

func (s *Server) sealedRoutes() map[string]func(*http.Request) (any, error) {
	return map[string]func(*http.Request) (any, error){
		"GET " + sealedPath: func(*http.Request) (any, error) { return s.config.Sealed, nil },
		"PUT " + sealedPath: func(r *http.Request) (any, error) {
			var in api.RecoveryKeys
			if json.NewDecoder(io.LimitReader(r.Body, 4<<10)).Decode(&in) != nil || len(in.Keys) == 0 ||
				len(in.Keys) > 2 {
				return nil, errors.New("cannot read the request: want one or two keys")
			}
			return struct{}{}, s.config.Unseal(r.Context(), in.Keys)
		},
	}
}

// DialSealed connects to a sealed host. address is HOST or HOST:PORT. The caller must verify [Client.Key].
func DialSealed(ctx context.Context, address string) (*Client, error) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(address, strconv.Itoa(api.Port))
	}
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	return Dial(ctx, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}, key)
}

// DialIdentity is like [DialSealed], and fails unless the host has a recovery identity.
func DialIdentity(ctx context.Context, address, identity string) (*Client, error) {
	machine, err := DialSealed(ctx, address)
	if err == nil && machine.Key != identity {
		return nil, errors.New("the machine at " + address + " has another disk")
	}
	return machine, err
}

// Sealed returns the description of a sealed host, with texts that are safe to print.
func (c *Client) Sealed(ctx context.Context) (*api.SealedHost, error) {
	out := &api.SealedHost{}
	if err := c.do(ctx, http.MethodGet, sealedPath, nil, out); err != nil {
		return nil, err
	}
	for _, text := range []*string{&out.Name, &out.Reason, &out.Model, &out.Serial, &out.SecureBoot} {
		*text = api.Sanitize(*text, 200)
	}
	out.Address = ""
	out.Fingerprint = Fingerprint(c.Key)
	return out, nil
}

// Unseal sends a sealed host its recovery keys. It returns once one of them has opened the state partition.
func (c *Client) Unseal(ctx context.Context, keys []string) error {
	body, _ := json.Marshal(api.RecoveryKeys{Keys: keys}) // it has only strings
	return c.do(ctx, http.MethodPut, sealedPath, body, &struct{}{})
}
