package site

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/component/access"
	"roost/appliance/trust"
)

// operator adds somebody to the site and returns their way to it.
func (l *lab) operator(name, role string) (*client.Client, *api.Operator) {
	l.t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		l.t.Fatal(err)
	}
	print := trust.Fingerprint(key.Public())
	added, err := l.admin.SetOperator(
		l.t.Context(),
		api.Operator{Fingerprint: print, Name: name, Role: role, Key: trust.ShowKey(&key.PublicKey)},
	)
	if err != nil {
		l.t.Fatal(err)
	}
	text, err := trust.EncodeKey(key)
	if err != nil {
		l.t.Fatal(err)
	}
	context := client.Context{
		Site:        "lab",
		URL:         l.file.Controller,
		Root:        l.file.Root,
		Certificate: added.Certificate,
		Key:         string(text),
	}
	site, err := context.Client()
	if err != nil {
		l.t.Fatal(err)
	}
	return site, added
}

// TestRemovedWhileConnected has somebody watch the site and push a release while they are removed: both end at once.
func TestRemovedWhileConnected(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	controller := l.machine(0)
	l.found(t.Context(), controller)
	l.startController(controller)
	bob, record := l.operator("bob", "operator")

	watching := make(chan struct{})
	watched := make(chan error, 1)
	_, revision, err := bob.Audit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		first := true
		watched <- bob.Watch(t.Context(), revision, []string{"audit"}, func(api.Event) error {
			if first {
				close(watching)
			}
			first = false
			return nil
		})
	}()
	l.operator("eve", "reader") // something to see
	<-watching

	body, release := io.Pipe()
	defer release.Close()
	pushed := make(chan error, 1)
	location := l.upload(bob)
	go func() {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPatch, location, body)
		if err != nil {
			pushed <- err
			return
		}
		response, err := bob.Transport().RoundTrip(request)
		if err == nil {
			response.Body.Close()
			if response.StatusCode >= 300 {
				err = errors.New(response.Status)
			}
		}
		pushed <- err
	}()
	if _, err := release.Write(make([]byte, 1<<20)); err != nil { // more than waits in between: the site is reading
		t.Fatal(err)
	}

	if _, err := l.admin.RemoveOperator(t.Context(), record.Fingerprint); err != nil {
		t.Fatal(err)
	}
	if err := <-watched; !api.Denied.In(err) {
		t.Errorf("the watch ended with %v", err)
	}
	go func() {
		for err := error(nil); err == nil; { // until the connection takes no more
			_, err = release.Write(make([]byte, 1<<10))
		}
	}()
	if err := <-pushed; err == nil {
		t.Error("the push goes on")
	}
	if _, _, err := bob.Hosts(t.Context()); !api.Denied.In(err) {
		t.Errorf("a new request over the old connection: %v", err)
	}
	if _, _, err := l.admin.Hosts(t.Context()); err != nil {
		t.Error(err)
	}
}

// upload begins the transfer of a part of a release, and returns where it goes.
func (l *lab) upload(by *client.Client) string {
	l.t.Helper()
	request, err := http.NewRequestWithContext(
		l.t.Context(),
		http.MethodPost,
		l.file.Controller+"/v2/edge/blobs/uploads/",
		nil,
	)
	if err != nil {
		l.t.Fatal(err)
	}
	response, err := by.Transport().RoundTrip(request)
	if err != nil {
		l.t.Fatal(err)
	}
	response.Body.Close()
	location, err := response.Location()
	if err != nil {
		l.t.Fatal(err)
	}
	return location.String()
}

// TestYearsApart starts a site that was off for three years, and one whose controller lost its clock: hosts and people
// get in, and have new certificates soon.
func TestYearsApart(t *testing.T) {
	t.Parallel()
	for name, apart := range map[string]time.Duration{
		"three years later": 3 * year, "eleven years later": 11 * year, "a clock without a battery": -20 * year,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t)
			controller := l.machine(0)
			l.found(t.Context(), controller)
			l.advance(apart)
			l.startController(controller)
			ctx, off := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- controller.run(ctx) }()
			l.await("controller-0", serving)
			bob, _ := l.operator("bob", "reader")
			if _, _, err := bob.Hosts(ctx); err != nil {
				t.Errorf("who was added now: %v", err)
			}
			chain, err := l.admin.RenewOperator(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if end := endOf(t, chain); end.Before(l.now().Add(year)) {
				t.Errorf("the renewed certificate of an operator ends on %s", end)
			}
			if end := kubeconfigEnds(t, l.admin); end.Before(l.now()) || end.After(l.now().Add(25*time.Hour)) {
				t.Errorf("access to Kubernetes ends on %s", end)
			}
			off()
			if err := <-ended; err != nil {
				t.Error(err)
			}
			if own, err := controller.identity.Certificate(); err != nil ||
				apart > 0 && own.Leaf.NotAfter.Before(l.now()) {
				t.Errorf("the host was not given a new certificate: %v", err)
			}
		})
	}
}

// kubeconfigEnds gets access to Kubernetes as roost kubernetes kubeconfig does.
func kubeconfigEnds(t *testing.T, site *client.Client) time.Time {
	t.Helper()
	key, join, err := access.NewKubernetesRequest()
	if err != nil {
		t.Fatal(err)
	}
	material, err := site.Access(t.Context(), "kubernetes", join)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := access.Kubeconfig("lab", material, key); err != nil {
		t.Error(err)
	}
	return endOf(t, material.Certificates["operator"])
}

func endOf(t *testing.T, chain string) time.Time {
	t.Helper()
	block, _ := pem.Decode([]byte(chain))
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return cert.NotAfter
}
