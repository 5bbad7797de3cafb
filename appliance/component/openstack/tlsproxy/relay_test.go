package tlsproxy

import (
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
)

// TestRelay connects only the site's hypervisors, with a certificate for relays.
func TestRelay(t *testing.T) {
	a := openstack.Authority{Signer: componenttest.NewSigner(t)}
	have := openstacktest.SiteSecrets(t, a)
	open := func(cert string, r Relay) *Relay {
		key, request, _ := certificate.NewRequest()
		out, err := a.Issue(have, openstacktest.HypervisorAt("127.0.0.1"),
			&api.CredentialRequest{Requests: map[string]string{cert: request, openstack.CertRelay: request}},
			time.Now())
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		files := openstack.PeerFiles(openstack.CertRelay)
		for name, text := range map[string]string{files[0]: out.Certificates[cert], files[1]: string(key),
			files[2]: out.Authorities[openstack.CertRelay], "routes": RelayFile("", r).Text} {
			openstacktest.WriteFile(t, dir, name, text)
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
	root := t.TempDir()
	host := openstacktest.HypervisorAt("127.0.0.1").Host
	server := open(openstack.CertRelay, Relay{Server: true, Peers: root + "/" + PeersFile})
	owner := listen(func(conn net.Conn) { _ = server.forward(ctx, conn, queue) })
	present := []api.CloudPeer{{Name: host.Name, Key: host.Fingerprint}}
	for name, test := range map[string]struct {
		cert  string
		peers []api.CloudPeer
		want  string
	}{
		"a hypervisor":            {openstack.CertRelay, present, "AMQP"},
		"the certificate of QEMU": {openstack.CertQEMU, present, ""},
		"forgotten":               {openstack.CertRelay, []api.CloudPeer{}, ""},
		"replaced": {openstack.CertRelay,
			[]api.CloudPeer{{Name: host.Name, Key: "sha256:ff", Reused: true}}, ""},
		"release 0.4 leads": {openstack.CertRelay, nil, "AMQP"},
	} {
		if err := RelayPeers(&deployment.Plan{Cloud: &api.Cloud{Peers: test.peers}}).Write(root); err != nil {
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
	if err := RelayPeers(&deployment.Plan{Cloud: &api.Cloud{Peers: present}}).Write(root); err != nil {
		t.Fatal(err)
	}
	client := open(openstack.CertRelay, Relay{})
	local, remote := net.Pipe()
	running.Go(func() { _ = client.forward(ctx, remote, owner) })
	if _, err := io.WriteString(local, "x"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(local, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if err := RelayPeers(&deployment.Plan{Cloud: &api.Cloud{Peers: []api.CloudPeer{}}}).Write(root); err != nil {
		t.Fatal(err)
	}
	_ = local.SetReadDeadline(time.Now().Add(time.Minute)) // it fails only if the pipe is closed
	if _, err := io.ReadAll(local); err != nil {
		t.Errorf("the connection of a forgotten host stays open: %v", err)
	}
}
