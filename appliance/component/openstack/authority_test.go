package openstack

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// TestIssue gives secrets to those alone who may have them, and makes each once.
func TestIssue(t *testing.T) {
	a := Authority{Signer: componenttest.NewSigner(t)}
	have := component.Secrets{}
	if added, err := a.EnsureSecrets(have, openstacktest.Site(), time.Now()); !added || err != nil {
		t.Fatal(added, err)
	}
	before, _ := json.Marshal(have)
	if added, err := a.EnsureSecrets(have, openstacktest.Site(), time.Now()); added || err != nil {
		t.Error("secrets are made twice", err)
	}
	if after, _ := json.Marshal(have); string(before) != string(after) {
		t.Error("a secret was replaced")
	}
	_, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	worker := openstacktest.Controller()
	unwilling := openstacktest.Controller()
	worker.Host = &api.Host{Name: "worker-0", Personality: "worker"}
	unwilling.Config = &spec.Config{}
	for name, test := range map[string]struct {
		by   component.Requester
		join api.CredentialRequest
		kind api.Kind // empty: it works
		gets int
	}{
		"controller": {
			openstacktest.Controller(), api.CredentialRequest{Requests: map[string]string{CertServer: request}}, "",
			len(have) - len(HypervisorCertificates()),
		},
		"another name": {
			openstacktest.Controller(), api.CredentialRequest{Requests: map[string]string{"root": request}}, api.Denied,
			0,
		},
		"no request": {
			openstacktest.Controller(), api.CredentialRequest{Requests: map[string]string{CertServer: "x"}},
			api.Invalid, 0,
		},
		"worker":         {worker, api.CredentialRequest{}, api.Denied, 0},
		"not configured": {unwilling, api.CredentialRequest{}, api.Denied, 0},
		"administrator": {
			component.Requester{Role: "admin", Account: &api.Account{User: "ann-1"},
				Placement: openstacktest.Placement()},
			api.CredentialRequest{}, "", 1,
		},
		"nobody": {
			component.Requester{Operator: "eve", Role: "", Placement: openstacktest.Placement()},
			api.CredentialRequest{}, api.Denied, 0,
		},
		"operator's request": {
			component.Requester{Operator: "ann", Role: "admin", Placement: openstacktest.Placement()},
			api.CredentialRequest{Requests: map[string]string{CertServer: request}}, api.Denied, 0,
		},
	} {
		out, err := a.Issue(have, test.by, &test.join, time.Now())
		if test.kind != "" {
			if !test.kind.In(err) {
				t.Errorf("%s: got %v, want kind %s", name, err, test.kind)
			}
			continue
		}
		if err != nil || len(out.Secrets) != test.gets {
			t.Errorf("%s: got %d secrets, want %d: %v", name, len(out.Secrets), test.gets, err)
		}
	}
	out, err := a.Issue(have, component.Requester{Role: "reader", Account: &api.Account{User: "bob-1"},
		Placement: openstacktest.Placement()}, &api.CredentialRequest{}, time.Now())
	stored := map[string]string{CredentialKeys()[0]: string(have[CredentialKeys()[0]])}
	if err != nil || len(out.Secrets) != 1 || string(out.Secrets["user.bob-1"]) != PasswordOf(stored, "bob-1") ||
		PasswordOf(stored, "bob-1") == PasswordOf(stored, "bob-2") {
		t.Errorf("a reader does not get only the password that the controller sets for them: %v", err)
	}
}

func TestIssueToHypervisor(t *testing.T) {
	a := Authority{Signer: componenttest.NewSigner(t)}
	have := openstacktest.SiteSecrets(t, a)
	_, request, _ := certificate.NewRequest()
	issue := func(by component.Requester, name string) (*api.Credentials, error) {
		return a.Issue(have, by, &api.CredentialRequest{Requests: map[string]string{name: request}}, time.Now())
	}
	by := openstacktest.HypervisorAt("10.0.0.3")
	out, err := issue(by, Admission)
	if want := slices.Sorted(slices.Values(HostSecrets())); err != nil ||
		!slices.Equal(slices.Sorted(maps.Keys(out.Secrets)), want) {
		t.Errorf("it gets %v, %v", out, err)
	}
	if _, err := issue(by, CertServer); !api.Denied.In(err) {
		t.Errorf("the certificate of the APIs: %v", err)
	}
	owner := openstacktest.Controller()
	owner.Placement = by.Placement
	if _, err := issue(owner, CertLibvirt); !api.Denied.In(err) {
		t.Errorf("the certificate of libvirt for a host without VMs: %v", err)
	}
	by.Placement.Cloud.Evacuations = []api.Evacuation{{Name: by.Host.Name, State: api.Lifting}}
	if _, err := issue(by, Admission); !api.Conflict.In(err) {
		t.Errorf("admission during an evacuation: %v", err)
	}
}

func TestAdmissionAfterRestore(t *testing.T) {
	by := component.Requester{Host: &api.Host{}, Placement: &api.Placement{}}
	by.Placement.Databases.Restored = "2"
	if admit(by, "1") == nil || admit(by, "2") != nil {
		t.Error("the admission does not depend on the last restore")
	}
	by.Placement.Databases.Restore.ID = "3"
	if admit(by, "2") == nil {
		t.Error("a host is admitted during a restore")
	}
}
