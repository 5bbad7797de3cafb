package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/openstacktest"
)

func TestPublishAddresses(t *testing.T) {
	const state = `<domstatus><domain><uuid>id</uuid><devices><interface><mac address='fa:16:3e:00:00:01'/></interface>
		<interface><mac address='fa:16:3e:00:00:02'/></interface></devices></domain></domstatus>`
	const table = "[ 9.1] cloud-init[5]: ci-info: ++++Net device info++++\r\n" +
		"[ 9.1] cloud-init[5]: ci-info: | ens3 | True | %s | 255.255.255.0 | global | fa:16:3e:00:00:01 |\r\n" +
		"[ 9.1] cloud-init[5]: ci-info: | ens3 | True | fe80::1/64 | . | link | fa:16:3e:00:00:01 |\r\n" +
		"[ 9.1] cloud-init[5]: ci-info: | ens4 | True | 10.0.0.5 | 255.255.255.0 | global | fa:16:3e:00:00:02 |\r\n"
	var requests []string
	client := openstacktest.ServeCloud(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests = append(requests, r.URL.Path+string(body))
		fmt.Fprint(w, `{"ports": [{"id": "a", "mac_address": "fa:16:3e:00:00:01",
			"tags": ["x", "roost:address=192.0.2.1"]},
			{"id": "b", "mac_address": "fa:16:3e:00:00:02", "fixed_ips": [{}]}]}`)
	})
	logIn := func(context.Context) (*nova.Client, error) {
		return &nova.Client{Session: client}, nil
	}
	h := &Agent{Part: deployment.Part{Root: t.TempDir()}}
	g := &watchedGuest{}
	log := ""
	dir := filepath.Join(h.Root, instancesDir, "id")
	for _, test := range []struct {
		address string // address from another boot
		want    []string
	}{
		{"", []string{"/v2.0/ports"}},
		{"", nil},
		{"192.0.2.7", []string{"/v2.0/ports", `/v2.0/ports/a/tags{"tags":["x","roost:address=192.0.2.7"]}`}},
		{"192.0.2.7", nil},
		{"192.0.2.8", []string{"/v2.0/ports", `/v2.0/ports/a/tags{"tags":["x","roost:address=192.0.2.8"]}`}},
	} {
		requests = nil
		if test.address != "" {
			log += fmt.Sprintf(table, test.address)
		}
		err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/console.log", []byte(log), 0o600),
			os.WriteFile(dir+"/state", []byte(state), 0o600), h.publishAddresses(t.Context(), dir+"/state", g, logIn))
		if err != nil || !slices.Equal(requests, test.want) {
			t.Errorf("%+v: got %q, %v", test, requests, err)
		}
	}
}

func TestAddressesOfAgent(t *testing.T) {
	found := parseAddresses(" lo    00:00:00:00:00:00   ipv4   127.0.0.1/8\n"+
		" Ethernet 2   FA:16:3E:00:00:01   ipv6   2001:db8::7/64\n"+
		" Ethernet 2   FA:16:3E:00:00:01   ipv4   192.0.2.7/24\n", "")
	if got := openstack.UsableAddresses(found["fa:16:3e:00:00:01"]); !slices.Equal(got,
		[]string{"192.0.2.7", "2001:db8::7"}) {
		t.Errorf("got %q", got)
	}
}
