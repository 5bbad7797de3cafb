package openstack

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
)

// hypervisorAt returns a worker of a cloud on several hosts.
func hypervisorAt(address string) component.Requester {
	by := controller()
	by.Host = &api.Host{ID: "w0", Name: "worker-0", Personality: "worker"}
	by.Config.Interfaces[0].Addresses, by.Placement.Cloud = []string{address + "/8"}, &api.Cloud{}
	return by
}

// siteSecrets returns the secrets that an authority generates for a new site.
func siteSecrets(t *testing.T, a component.Authority) component.Secrets {
	have := component.Secrets{}
	if _, err := a.EnsureSecrets(have, site(), time.Now()); err != nil {
		t.Fatal(err)
	}
	return have
}

func TestIssueToHypervisor(t *testing.T) {
	a := Authority{Signer: componenttest.NewSigner(t)}
	have := siteSecrets(t, a)
	_, request, _ := certificate.NewRequest()
	issue := func(by component.Requester, name string) (*api.Credentials, error) {
		return a.Issue(have, by, &api.CredentialRequest{Requests: map[string]string{name: request}}, time.Now())
	}
	by := hypervisorAt("10.0.0.3")
	out, err := issue(by, admission)
	if want := slices.Sorted(slices.Values(hostSecrets())); err != nil ||
		!slices.Equal(slices.Sorted(maps.Keys(out.Secrets)), want) {
		t.Errorf("it gets %v, %v", out, err)
	}
	if _, err := issue(by, certServer); !api.Denied.In(err) {
		t.Errorf("the certificate of the APIs: %v", err)
	}
	owner := controller()
	owner.Placement = by.Placement
	if _, err := issue(owner, certLibvirt); !api.Denied.In(err) {
		t.Errorf("the certificate of libvirt for a host without VMs: %v", err)
	}
	by.Placement.Cloud.Evacuations = []api.Evacuation{{Name: by.Host.Name, State: api.Lifting}}
	if _, err := issue(by, admission); !api.Conflict.In(err) {
		t.Errorf("admission during an evacuation: %v", err)
	}
}

// TestRelay connects only the site's hypervisors, with a certificate for relays.
func TestRelay(t *testing.T) {
	a := Authority{Signer: componenttest.NewSigner(t)}
	have := siteSecrets(t, a)
	open := func(cert string, r Relay) *Relay {
		key, request, _ := certificate.NewRequest()
		out, err := a.Issue(have, hypervisorAt("127.0.0.1"),
			&api.CredentialRequest{Requests: map[string]string{cert: request, certRelay: request}}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		dir, files := t.TempDir(), peerFiles(certRelay)
		for name, text := range map[string]string{files[0]: out.Certificates[cert], files[1]: string(key),
			files[2]: out.Authorities[certRelay], "routes": relayFile("", r).Text} {
			writeFile(t, dir, name, text)
		}
		t.Setenv("CREDENTIALS_DIRECTORY", dir)
		relay, err := OpenRelay(dir+"/routes", slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return relay
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	listen := func(serve func(net.Conn)) string {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		context.AfterFunc(ctx, func() { listener.Close() })
		running.Go(func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				serve(conn)
			}
		})
		return listener.Addr().String()
	}
	queue := listen(func(conn net.Conn) { _, _ = io.WriteString(conn, "AMQP"); conn.Close() })
	root, host := t.TempDir(), hypervisorAt("127.0.0.1").Host
	server := open(certRelay, Relay{Server: true, Peers: root + "/" + peersFile})
	owner := listen(func(conn net.Conn) { _ = server.forward(ctx, conn, queue) })
	present := []api.CloudPeer{{Name: host.Name, Key: host.Fingerprint}}
	for name, test := range map[string]struct {
		cert  string
		peers []api.CloudPeer
		want  string
	}{
		"a hypervisor":            {certRelay, present, "AMQP"},
		"the certificate of QEMU": {certQEMU, present, ""},
		"forgotten":               {certRelay, []api.CloudPeer{}, ""},
		"replaced":                {certRelay, []api.CloudPeer{{Name: host.Name, Key: "sha256:ff", Reused: true}}, ""},
		"release 0.4 leads":       {certRelay, nil, "AMQP"},
	} {
		if err := relayPeers(&plan{cloud: &api.Cloud{Peers: test.peers}}).Write(root); err != nil {
			t.Fatal(err)
		}
		client := open(test.cert, Relay{})
		local, remote := net.Pipe()
		running.Go(func() { _ = client.forward(ctx, remote, owner) })
		if got, _ := io.ReadAll(local); string(got) != test.want {
			t.Errorf("%s: it reads %q", name, got)
		}
	}

	// The removal of a host ends its open connection.
	echo := listen(func(conn net.Conn) { _, _ = io.Copy(conn, conn); conn.Close() })
	owner = listen(func(conn net.Conn) { _ = server.forward(ctx, conn, echo) })
	if err := relayPeers(&plan{cloud: &api.Cloud{Peers: present}}).Write(root); err != nil {
		t.Fatal(err)
	}
	client := open(certRelay, Relay{})
	local, remote := net.Pipe()
	running.Go(func() { _ = client.forward(ctx, remote, owner) })
	if _, err := io.WriteString(local, "x"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(local, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if err := relayPeers(&plan{cloud: &api.Cloud{Peers: []api.CloudPeer{}}}).Write(root); err != nil {
		t.Fatal(err)
	}
	_ = local.SetReadDeadline(time.Now().Add(time.Minute)) // it fails only if the pipe is closed
	if _, err := io.ReadAll(local); err != nil {
		t.Errorf("the connection of a forgotten host stays open: %v", err)
	}
}
