package site

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"roost/appliance/api"
	"roost/images"
)

// forwardBMC checks that a tunnel ends at the BMC whose certificate the site has pinned.
func (s *site) forwardBMC(ctx context.Context) error {
	var b api.BMC
	if err := s.Query(ctx, &b, "host", "bmc", "worker-0", "--show"); err != nil {
		return err
	}
	tunnel, err := s.Forward(ctx, "bmc/worker-0")
	if err != nil {
		return err
	}
	defer tunnel.Stop()
	conn, err := s.Dial(ctx, "tcp", tunnel.Address)
	if err != nil {
		return err
	}
	defer conn.Close()
	secured := tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) // the pin replaces the verification
	if err := secured.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("cannot reach the BMC through the tunnel: %w", err)
	}
	if images.DigestOf(secured.ConnectionState().PeerCertificates[0].Raw) != b.Certificate {
		return errors.New("the tunnel ends at another server than the worker's BMC")
	}
	return nil
}
