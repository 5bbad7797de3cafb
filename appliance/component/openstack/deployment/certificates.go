package deployment

import (
	"context"
	"errors"
	"slices"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
)

// PeerNames returns the common names that may connect. It returns nil if all may, because release 0.4 leads the site.
//
// Until the last hypervisor is updated, it includes the plain host names that release 0.4 has issued. They leave the
// list together, because each change restarts libvirt. A name that a forgotten host had is listed only while needed.
func (p Plan) PeerNames() []string {
	if p.Cloud == nil || p.Cloud.Peers == nil {
		return nil
	}
	updating := slices.ContainsFunc(p.Cloud.Peers, func(h api.CloudPeer) bool { return h.Earlier })
	names := []string{}
	for _, h := range p.Cloud.Peers {
		names = append(names, openstack.PeerName(h.Name, h.Key))
		if h.Earlier || updating && !h.Reused {
			names = append(names, h.Name)
		}
	}
	return names
}

// HasPeerName returns an error if this host is a peer, and a certificate in PEM shows only its host name.
func (p Plan) HasPeerName(cert []byte) error {
	chain, err := certificate.ParseChain(cert)
	if err != nil {
		return err
	}
	listed := slices.ContainsFunc(p.Cloud.Peers, func(h api.CloudPeer) bool { return h.Name == p.NodeName })
	if listed && len(chain) > 0 && chain[0].Subject.CommonName == p.NodeName {
		return errors.New("it is from release 0.4, and does not show the key of this host")
	}
	return nil
}

// peerStep returns the step that requests and renews a certificate.
func (r *Reconciler) peerStep(name string) component.Step {
	files := openstack.PeerFiles(name)
	check := func(context.Context) error {
		err := certificate.Usable(r.ReadKey(files[0]), r.ReadKey(files[1]), r.ReadKey(files[2]), r.Address, r.Now())
		if err != nil || name == openstack.CertQEMU {
			return err
		}
		return r.HasPeerName(r.ReadKey(files[0]))
	}
	apply := func(ctx context.Context) error {
		key, request, err := certificate.NewRequest()
		if err != nil {
			return err
		}
		material, err := r.Join(ctx, api.CredentialRequest{Schema: 1, Requests: map[string]string{name: request}})
		if err != nil {
			return err
		}
		return r.store(StoredFile{files[2], []byte(material.Authorities[name])}, StoredFile{files[1], key},
			StoredFile{files[0], []byte(material.Certificates[name])})
	}
	return r.KeyStep("certificate "+name, check, apply)
}

// PeerSteps returns the steps for certificates, which a cloud on one host does not need.
func (r *Reconciler) PeerSteps(names []string) (steps []component.Step) {
	for _, name := range names {
		if r.Cloud != nil {
			steps = append(steps, r.peerStep(name))
		}
	}
	return steps
}

// KeyStep returns a step that requests secrets, and does so again after a rotation.
func (r *Reconciler) KeyStep(name string, check, apply func(context.Context) error) component.Step {
	return component.PerGeneration(component.Step{Name: name, Check: check, Apply: apply}, r.Keys, r.Generation)
}
