package deployment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

const (
	CephPart    = "openstack-rbd" // component of the release
	CephFile    = "ceph.json"     // this host's Ceph credentials
	CephConf    = RunDir + "/ceph.conf"
	probeObject = "roost-open" // object that is written to test a pool
)

// CephAccess is the site's Ceph.
type CephAccess struct {
	Address string            `json:"address"` // monitor addresses
	FSID    string            `json:"fsid"`
	Keys    map[string]string `json:"keys"` // keys by user

	OnlyStore bool `json:"-"` // glance has no images in files; it is observed, not stored
}

// PoolUsers returns the services that have a Ceph pool and user with their name.
func PoolUsers() []string { return []string{"cinder", "glance"} }

// CephKeyring returns the path of a service's keyring on a controller.
func CephKeyring(user string) string { return RunDir + "/" + user + ".keyring" }

// HasCeph reports whether images and volumes are stored in Ceph.
func (p *Part) HasCeph(c *spec.Config) bool {
	return c.Ceph != nil && (p.HasPart(CephPart) && p.CurrentPlacement().Cloud == nil ||
		p.CurrentPlacement().Cloud.HasCeph())
}

// complete returns an error if a field or the key of a user is missing.
func (s *CephAccess) complete(users []string) error {
	if s.Address == "" || s.FSID == "" {
		return errors.New("the site has not issued access to Ceph yet")
	}
	for _, user := range users {
		if s.Keys[user] == "" {
			return fmt.Errorf("the site has not issued the Ceph key of %s yet", user)
		}
	}
	return nil
}

// cephUsers returns the users whose keys this part needs.
func (r *Reconciler) cephUsers() []string {
	if r.isHypervisor() {
		return []string{"cinder"}
	}
	return PoolUsers()
}

func (r *Reconciler) isHypervisor() bool { return r.User == "nova" }

// CephFlags returns the flags with which Ceph's programs use the pool of a user.
func (r *Reconciler) CephFlags(user string) []string {
	conf := CephConf
	keyring := CephKeyring(user)
	if r.isHypervisor() {
		conf = HypervisorConf
		keyring = HypervisorKeyring
	}
	id := component.CephUser(user, component.CephGeneration(r.CurrentPlacement().Secrets)) // some callers have no plan
	return []string{"--conf", r.Path(conf), "--id", id, "--keyring", r.Path(keyring), "--pool", user}
}

// LoadCephAccess loads this host's stored Ceph credentials into the plan.
func (r *Reconciler) LoadCephAccess(context.Context) error {
	stored := CephAccess{}
	if err := json.Unmarshal(r.ReadKey(CephFile), &stored); err != nil {
		return errors.New("the site has not issued access to Ceph yet")
	}
	if r.Monitors != nil {
		stored.Address = cmp.Or(r.Monitors(), stored.Address)
	}
	dir := ImagesDir
	if r.Volume {
		dir = OnVolume(dir)
	}
	files, err := os.ReadDir(r.Path(dir))
	stored.OnlyStore = err == nil && len(files) == 0
	*r.Ceph = stored
	return stored.complete(r.cephUsers())
}

// FetchCephAccess requests the Ceph credentials for OpenStack from the site.
func (r *Reconciler) FetchCephAccess(ctx context.Context) error {
	material, err := r.JoinCeph(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	s := CephAccess{Address: material.Address, FSID: string(material.Secrets["fsid"]), Keys: map[string]string{}}
	for _, user := range r.cephUsers() {
		s.Keys[user] = string(material.Secrets["client."+user])
	}
	if err := s.complete(r.cephUsers()); err != nil {
		return err
	}
	text, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("cannot store access to Ceph: %w", err)
	}
	return r.Keys.Write(CephFile, text)
}

// PoolStep returns the step that waits until a service can write to its pool with its own key.
func (r *Reconciler) PoolStep(user string) component.Step {
	return r.Throttled(component.Step{Name: "pool " + user, Limit: 10 * time.Minute,
		Check: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			_, err := r.Machine.Run(ctx, nil, "rados", append(r.CephFlags(user), "touch", probeObject)...)
			if err != nil {
				return fmt.Errorf("cannot write to Ceph pool %s: %w", user, err)
			}
			return nil
		}})
}

const CinderUsers = "cinder(-[0-9]+)?" // a regular expression for all generations

// CephUser returns the current name of a service's Ceph user.
func (p Plan) CephUser(user string) string { return component.CephUser(user, p.CephGeneration) }

// WithCephUser returns a script with the current name of cinder's user.
func (p Plan) WithCephUser(script string) string {
	user := p.CephUser("cinder")
	return strings.NewReplacer("--id cinder", "--id "+user, `user = "cinder"`, `user = "`+user+`"`).Replace(script)
}

// CephAccessStep returns the step that adds the access to Ceph to the plan, and requests it for each generation.
func (r *Reconciler) CephAccessStep() component.Step {
	step := component.Step{Name: "Ceph access", Check: r.LoadCephAccess, Apply: r.FetchCephAccess}
	return component.PerGeneration(step, r.Keys, r.CephGeneration)
}

const (
	HypervisorConf    = RunDir + "/hypervisor-ceph.conf"
	HypervisorKeyring = RunDir + "/hypervisor.keyring"
)
