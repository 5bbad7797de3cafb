package ceph

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/component/ceph/units"
)

// gatewayDaemon runs the object gateway of this host.
type gatewayDaemon struct {
	plan.Plan
	Machine  units.Machine
	client   *client.Client
	cache    *client.Cache
	issued   *keystore.Keys
	services *services
	dial     dialer
	Now      func() time.Time
	sanSteps []component.Step // steps that keep the site's virtual IPs in its certificate
}

// gatewayPort is the port of the object gateway (RGW).
const gatewayPort = 7480

// gatewayUser is the first user of the gateway, whose keys operators get.
const gatewayUser = "site"

// The gateway's files in the key directory.
const (
	gatewayKey  = "gateway.key"
	gatewayCert = "gateway.crt"
	siteRoot    = "ca.crt"
)

// certGateway is the name of the gateway's certificate.
const certGateway = "gateway"

// gatewaySteps returns the steps that start the gateway.
func (gw *gatewayDaemon) gatewaySteps() []component.Step {
	steps := []component.Step{{Name: "certificate", Check: gw.hasCertificate, Apply: gw.requestCertificate}}
	u := gatewayUnitOf(gw.Plan)
	steps = append(append(steps, gw.sanSteps...),
		component.Step{Name: "gateway zone", Check: gw.mayStartGateway, Limit: 5 * time.Minute},
		gw.services.startAs(u, "gateway", time.Minute, cephx.GatewayUser(gw.Node)),
		gw.services.once(u, component.Step{
			Name:  "gateway API",
			Check: func(ctx context.Context) error { _, err := gw.probeGateway(ctx, false); return err },
			Limit: 2 * time.Minute,
		}),
		gw.services.once(u, component.Step{Name: "gateway user", Check: gw.hasGatewayUser,
			Apply: gw.createGatewayUser}))
	if gw.Coordinates {
		steps = append(steps, gw.services.once(u,
			component.Step{Name: "other gateways", Check: gw.hasZone, Apply: gw.recordZone}))
	}
	return steps
}

// mayStartGateway returns nil unless the coordinator's gateway has yet to create the zone. Gateways that start
// together could each create their own.
func (gw *gatewayDaemon) mayStartGateway(ctx context.Context) error {
	if state, err := gw.Machine.UnitState(ctx, gatewayUnitOf(gw.Plan).Name); gw.Coordinates || err != nil ||
		state == "active" {
		return err
	}
	return gw.hasZone(ctx)
}

// hasZone checks the application metadata of the gateway's root pool, which records that the zone exists.
func (gw *gatewayDaemon) hasZone(ctx context.Context) error {
	c, err := gw.cache.Status(ctx)
	if err != nil {
		return err
	}
	for _, p := range c.Pools {
		if p.Name == pool.Zones && p.Applications["rgw"]["zone"] != nil {
			return nil
		}
	}
	return errors.New("the first gateway has not created its zone yet")
}

func (gw *gatewayDaemon) recordZone(ctx context.Context) error {
	gw.cache.Invalidate()
	return gw.client.Do(ctx, client.SetApplicationKey(pool.Zones, "rgw", "zone", "default"))
}

// gatewayUnitOf returns the gateway's service. Multisite sync is off, because there is only one zone. A quarter of
// the default number of threads suits a host that it shares.
func gatewayUnitOf(p plan.Plan) component.Unit {
	return component.Unit{
		Reads: []string{units.SettingsFile},
		Name:  "ceph-radosgw@" + p.Node + ".service", Description: "Ceph object gateway " + p.Node,
		Head: units.AfterMonitor(p.Node),
		Credentials: [][2]string{{"keyring", units.RunDir + "/gateway.keyring"},
			{"certificate", units.KeyDir + "/" + gatewayCert},
			{"key", units.KeyDir + "/" + gatewayKey}},
		Lines: append(units.DaemonLines(), "PrivateDevices=yes",
			"TimeoutStopSec=15", // it does not stop while its pools are unavailable
			"ExecStart=/usr/bin/radosgw --foreground --name "+cephx.GatewayUser(p.Node)+
				" --keyring %d/keyring --rgw-enable-apis=s3 --rgw-run-sync-thread=false --rgw-thread-pool-size=128"+
				` "--rgw-frontends=beast ssl_endpoint=`+gatewayEndpoint(p)+
				` ssl_certificate=%d/certificate ssl_private_key=%d/key"`),
	}
}

// gatewayEndpoint returns the gateway's ADDRESS:PORT.
func gatewayEndpoint(p plan.Plan) string {
	return net.JoinHostPort(p.Own.String(), strconv.Itoa(gatewayPort))
}

func (gw *gatewayDaemon) hasCertificate(context.Context) error {
	if err := certificate.Usable(gw.issued.Read(gatewayCert), gw.issued.Read(gatewayKey), gw.issued.Read(siteRoot),
		gw.Own.String(),
		gw.Now()); err != nil {
		return fmt.Errorf("certificate of the object gateway: %w", err)
	}
	return nil
}

// requestCertificate generates a key and requests a certificate for it from the site.
func (gw *gatewayDaemon) requestCertificate(ctx context.Context) error {
	key, request, err := certificate.NewRequest()
	if err != nil {
		return err
	}
	material, err := gw.issued.Join(ctx, api.CredentialRequest{Schema: 1,
		Requests: map[string]string{certGateway: request}})
	if err != nil {
		return err
	}
	return errors.Join(gw.issued.Files.Write(siteRoot, []byte(material.Authorities["site"])),
		gw.issued.Files.Write(gatewayKey, key),
		gw.issued.Files.Write(gatewayCert, []byte(material.Certificates[certGateway])))
}

// hasGatewayUser returns nil if the first user can authenticate to the gateway.
func (gw *gatewayDaemon) hasGatewayUser(ctx context.Context) error {
	status, err := gw.probeGateway(ctx, true)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("the object gateway rejects user %s: %s", gatewayUser, http.StatusText(status))
	}
	return err
}

var errGatewayUser = errors.New("cannot read the user of the object gateway")

// createGatewayUser creates the first user.
func (gw *gatewayDaemon) createGatewayUser(ctx context.Context) error {
	if err := gw.syncGatewayKeys(ctx); !errors.Is(err, errGatewayUser) { // it exists, with other keys
		return err
	}
	keys, err := gw.issued.All()
	if err != nil {
		return err
	}
	return gw.putGatewayUser(ctx, map[string]any{
		"user_id": gatewayUser, "display_name": "operators of the site", "max_buckets": 0,
		"op_mask": "read, write, delete", "type": "rgw", "keys": gw.gatewayKeys(keys),
	})
}

// putGatewayUser writes the first user. Its secrets are passed on standard input, so other processes cannot see them.
func (gw *gatewayDaemon) putGatewayUser(ctx context.Context, data any) error {
	text, err := json.Marshal(map[string]any{"key": "user:" + gatewayUser, "data": data})
	if err != nil {
		return err
	}
	if _, err := gw.Machine.Run(ctx, text, "radosgw-admin", "metadata", "put", "user:"+gatewayUser); err != nil {
		return fmt.Errorf("cannot write the user of the object gateway: %w", err)
	}
	return nil
}

// probeGateway sends an anonymous request, or one signed as the first user, and returns the response status.
func (gw *gatewayDaemon) probeGateway(ctx context.Context, signed bool) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+gatewayEndpoint(gw.Plan)+"/", nil)
	if err != nil {
		return 0, fmt.Errorf("cannot query the object gateway: %w", err)
	}
	if signed {
		keys, err := gw.issued.All()
		if err != nil {
			return 0, err
		}
		sign(request, keys[cephx.SecretAccess], keys[cephx.SecretSecret], gw.Now())
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(gw.issued.Read(siteRoot))
	transport := &http.Transport{TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		DialContext: gw.dial}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, fmt.Errorf("the object gateway is not responding: %w", err)
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return 0, fmt.Errorf("the object gateway closed the connection: %w", err)
	}
	if response.StatusCode >= 500 {
		return 0, fmt.Errorf("the object gateway returned %s", response.Status)
	}
	return response.StatusCode, nil
}

// sign signs a request for / without query and body (AWS Signature Version 4).
func sign(r *http.Request, access, secret string, now time.Time) {
	const region, headers = "default", "host;x-amz-content-sha256;x-amz-date"
	hash := func(text string) string { sum := sha256.Sum256([]byte(text)); return hex.EncodeToString(sum[:]) }
	mac := func(key []byte, text string) []byte {
		m := hmac.New(sha256.New, key)
		m.Write([]byte(text))
		return m.Sum(nil)
	}
	timestamp := now.UTC().Format("20060102T150405Z")
	day := timestamp[:8]
	empty := hash("")
	scope := day + "/" + region + "/s3/aws4_request"
	canonical := r.Method + "\n/\n\nhost:" + r.URL.Host + "\nx-amz-content-sha256:" + empty + "\nx-amz-date:" +
		timestamp + "\n\n" + headers + "\n" + empty
	key := []byte("AWS4" + secret)
	for _, part := range []string{day, region, "s3", "aws4_request"} {
		key = mac(key, part)
	}
	signature := hex.EncodeToString(mac(key, "AWS4-HMAC-SHA256\n"+timestamp+"\n"+scope+"\n"+hash(canonical)))
	r.Header.Set("X-Amz-Date", timestamp)
	r.Header.Set("X-Amz-Content-Sha256", empty)
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential="+access+"/"+scope+", SignedHeaders="+headers+
		", Signature="+signature)
}

// GatewayURLs returns the URLs of the hosts that have an S3 gateway if the site has any.
func GatewayURLs(p *api.Placement) (urls []string) {
	for _, address := range p.Managers.Addresses() {
		urls = append(urls, "https://"+net.JoinHostPort(address, strconv.Itoa(gatewayPort)))
	}
	return urls
}
