package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/hub/pages"
	"roost/appliance/trust"
	"roost/images/depot"
)

// walkHub walks a hub with SQLite and the simulated sites of the part fleet.
func (b *bench) walkHub(ctx context.Context) ([]Row, error) {
	paths, _ := pages.Paths()
	return b.walk(ctx, walker{
		name: "hub", atHub: true, pages: paths, sizes: [3]int{3, max(b.sites/10, 4), b.sites},
		describe: func(sites int) string { return fmt.Sprintf("%d sites", sites) },
		with:     (*bench).withHub,
	})
}

func (b *bench) withHub(ctx context.Context, sites int, measure func(*target) error) error {
	if err := os.RemoveAll(b.path("home")); err != nil {
		return err
	}
	f := &fleetBench{bench: b, program: b.path("roost")}
	return f.run(ctx, f.start, func(ctx context.Context) error { return f.offer(ctx, sites, measure) })
}

// offer fills a running hub, and passes it to measure.
func (f *fleetBench) offer(ctx context.Context, sites int, measure func(*target) error) error {
	b := f.bench
	campaign, err := f.fill(ctx, sites)
	if err != nil {
		return err
	}
	t := &target{bench: b, pid: f.hub.cmd.Process.Pid, home: b.path("home"), samples: map[string]string{
		"NAME": "site-0", "CAMPAIGN": campaign, "/start": "/start?version=2.0", "/search": "/search?q=site",
	}}
	for _, page := range []string{"", "/abort", "/accept", "/skip"} {
		t.samples["/campaigns/{name}"+page] = "/campaigns/" + campaign + page + "?site=site-0"
	}
	t.meter, err = f.startMeter()
	if err != nil {
		return err
	}
	defer t.meter.close()
	if err := f.logIn(ctx, t); err != nil {
		return err
	}
	return measure(t)
}

// fill gives the hub releases, sites, and an aborted campaign for all of them, whose ID it returns.
func (f *fleetBench) fill(ctx context.Context, sites int) (string, error) {
	d, err := depot.Open(ctx, "docker://"+link.Host, depot.Options{Transport: f.admin.Transport()})
	if err != nil {
		return "", err
	}
	defer d.Close()
	releases, err := publishSamples(ctx, d, f.bench.dir)
	if err != nil {
		return "", err
	}
	f.release = api.ReleaseRef{Digest: releases[0], Name: "edge", Version: "1.0"}
	f.Timing.Poll = time.Hour // the sites do not change, and their observations would compete with what is measured
	if err := f.grow(ctx, sites); err != nil {
		return "", err
	}
	for _, s := range f.sites {
		s.With(func(state *hubtest.State) { state.Closed = true })
	}
	var campaign api.Campaign
	request := api.CampaignRequest{Version: "2.0"}
	if err := f.admin.Do(ctx, http.MethodPost, "/v1/campaigns", request, &campaign); err != nil {
		return "", err
	}
	return campaign.ID, f.admin.Do(ctx, http.MethodPost, hubclient.CampaignPath(campaign.ID)+"/abort", nil, nil)
}

// startMeter starts a meter that has the hub's key, so that it also ends the links of commands.
func (f *fleetBench) startMeter() (*meter, error) {
	leaf, err := certificate.Issuer{Key: f.HubKey}.Sign(&x509.Certificate{
		DNSNames: []string{link.Host}, KeyUsage: x509.KeyUsageDigitalSignature, // Chromium refuses that of a CA
	}, f.HubKey.Public(), time.Now(), certificate.LeafLifetime)
	if err != nil {
		return nil, err
	}
	own := &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: f.HubKey}
	links := link.NewListener("meter")
	port := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	m, err := startMeter(own, func(m *meter) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("/", m.proxy(f.address, port))
		mux.Handle(link.Host+"/", m.proxy(link.Host, f.admin.Transport()))
		mux.HandleFunc("/link", func(w http.ResponseWriter, r *http.Request) {
			if conn, err := link.Accept(w, r, own, 0); err == nil { // the command reports a failure
				_ = links.Offer(context.WithoutCancel(r.Context()), conn)
			}
		})
		return mux
	})
	if err == nil {
		m.serve(links)
	}
	return m, err
}

// logIn gives the user a session, a fleet's configuration, and a charter that names the meter as the hub.
func (f *fleetBench) logIn(ctx context.Context, t *target) error {
	recovery, err := certificate.NewKey() // for roost site add
	if err != nil {
		return err
	}
	redirected := f.Charter.Charter
	redirected.RecoveryKeys = []string{trust.ShowKey(&recovery.PublicKey)}
	redirected.URLs = []string{t.meter.url}
	signed, err := charter.Sign(&redirected, f.Key)
	if err != nil {
		return err
	}
	documents := api.FleetDocuments{Charter: signed}
	login, err := json.Marshal(hubclient.Login{Fleet: redirected.Fleet, Documents: documents})
	if err != nil {
		return err
	}
	key, err := trust.EncodeKey(f.Admin)
	if err != nil {
		return err
	}
	err = errors.Join(
		t.write("roost/hub/login.json", login),
		t.write("roost/operator.key", key),
		t.write("fleet/fleet.yaml", []byte("timeZone: Europe/Berlin\n")),
	)
	if err != nil {
		return err
	}
	var ticket api.HubTicket
	if err := f.admin.Do(ctx, http.MethodPost, "/v1/tickets", nil, &ticket); err != nil {
		return err
	}
	return t.signIn(ctx, ticket.Path)
}
