package control

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/test/scenario"
)

// newRotationRig returns a site with Ceph whose hosts can rotate secrets.
func newRotationRig(t *testing.T) *restoreRig {
	r, _ := newCephRig(t)
	r.completeStep()
	return r
}

// completeStep lets all hosts restart if that is requested, and report the current step.
func (r *restoreRig) completeStep() {
	r.update(func(tx *store.Tx) {
		for _, h := range store.Hosts().List(tx) {
			if h.Restart != nil {
				h.BootID = h.Restart.ID
				h.Restart = nil
			}
			h.SecretsStep = store.Placement(tx).Secrets.Rotation.Step()
			h.Placement = store.Placement(tx).Revision
			h.Availability = api.Available
			h.Stop = &api.RestartImpact{}
			store.Hosts().Put(tx, h)
		}
	})
}

func (r *restoreRig) rotateSecrets() {
	status, err := r.secrets.Start(r.t.Context(), r.ann, &api.SecretRotationRequest{})
	for n := 0; err == nil && status.Rotation.Active(); n++ {
		if n > 20 {
			r.t.Fatalf("the rotation waits: %s", status.Waiting)
		}
		r.completeStep()
		r.check(r.secrets.Ensure(r.t.Context()))
		status, err = r.secrets.Status(r.t.Context())
	}
	r.check(err)
}

func TestRotationAndBackups(t *testing.T) {
	r := newRotationRig(t)
	ctx := t.Context()
	read := func() (constant, seed string) {
		have, err := r.components.Secrets(ctx, "ceph")
		password, failed := r.backupPassword(ctx)
		r.check(errors.Join(err, failed))
		return string(have["fsid"]) + password, string(have["seed"])
	}
	if _, err := r.secrets.Start(ctx, r.ann, &api.SecretRotationRequest{Components: []string{"votes"}}); err == nil {
		t.Fatal("an unknown component is accepted")
	}
	before := r.backUp()
	constant, last := read()
	for range 2 {
		r.rotateSecrets()
		same, seed := read()
		if same != constant || seed == last {
			t.Fatal("a rotation must change the seed, and keep the cluster ID and the password of the backups")
		}
		last = seed
	}
	r.restore(before)
	if same, seed := read(); same != constant || seed != last {
		t.Error("a restore has brought former secrets back")
	}
}

func TestLostStoreNeedsRotatedSecrets(t *testing.T) {
	r := newRotationRig(t)
	config := r.config
	config.placement = r.placement().Clone()
	config.placement.Secrets.Generations = map[string]int{"ceph": 1}
	if err := config.adopt(t.Context(), r.store, nil, ""); !strings.Contains(fmt.Sprint(err), "restore a later one") {
		t.Errorf("with a backup from before the rotation: %v", err)
	}
}

func TestDismissExposure(t *testing.T) {
	r := newRotationRig(t)
	r.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "w")
		h.Availability = api.Offline
		store.Hosts().Put(tx, h)
	})
	r.forget("w", api.ForgetRequest{})
	r.check(r.faults.Ensure(t.Context()))
	if r.alarm("secrets-exposed") == nil {
		t.Fatal("a lost host raises no alarm")
	}
	scenario.SawAlarm(t, r.alarm("secrets-exposed").Kind)
	_, err := r.secrets.Dismiss(t.Context(), r.ann)
	r.check(errors.Join(err, r.faults.Ensure(t.Context())))
	if r.alarm("secrets-exposed") != nil {
		t.Error("the alarm remains")
	}
}
