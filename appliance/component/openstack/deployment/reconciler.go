package deployment

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// Reconciler implements the steps that the controller and compute parts have in common.
type Reconciler struct {
	*Part
	Plan
	layout        Layout
	deployed      func() []Service // its units, rendered once
	User, Project string           // its identity in keystone
}

// Deploy sets the layout whose units and files the steps install.
func (r *Reconciler) Deploy(l Layout) {
	r.layout = l
	r.deployed = sync.OnceValue(l.Units)
}

// Services returns the services of the layout.
func (r *Reconciler) Services() []Service { return r.deployed() }

// Path returns the path of a file below the host's root.
func (r *Reconciler) Path(name string) string { return filepath.Join("/", r.Root, name) }

// ReadKey returns a file of the key directory, or nil if it cannot be read.
func (r *Reconciler) ReadKey(name string) []byte {
	content, err := r.Keys.Read(name)
	if err != nil {
		return nil // treated as missing
	}
	return content
}

// SecretsFile is the file of the key directory with the issued secrets, in JSON.
const SecretsFile = "secrets.json"

// ReadSecrets adds the stored secrets to the plan. It fails if one of those named is missing.
func (r *Reconciler) ReadSecrets(names []string) error {
	all := map[string][]byte{}
	if err := json.Unmarshal(r.ReadKey(SecretsFile), &all); err != nil {
		return errors.New("the site has not issued secrets of OpenStack to this host yet")
	}
	r.Secrets = map[string]string{}
	for name, secret := range all {
		r.Secrets[name] = string(secret)
	}
	for _, name := range names {
		if r.Secrets[name] == "" {
			return fmt.Errorf("the site has not issued secret %s of OpenStack to this host yet", name)
		}
	}
	return nil
}

// StoredFile is a file in the key directory.
type StoredFile struct {
	Name string
	Text []byte
}

// StoreCredentials writes the issued credentials.
func (r *Reconciler) StoreCredentials(material *api.Credentials, more ...StoredFile) error {
	secrets, err := json.Marshal(material.Secrets)
	if err != nil {
		return fmt.Errorf("cannot store secrets: %w", err)
	}
	return r.store(append([]StoredFile{{SecretsFile, secrets}, {"ca.crt", []byte(material.Authorities["site"])}},
		more...)...)
}

// store writes files of the key directory. It skips unchanged ones, because newer files would restart services.
func (r *Reconciler) store(files ...StoredFile) error {
	for _, f := range files {
		if bytes.Equal(r.ReadKey(f.Name), f.Text) {
			continue
		}
		if err := r.Keys.Write(f.Name, f.Text); err != nil {
			return err
		}
	}
	return nil
}

// AllFiles returns the files of the plan and the site's root certificate.
func (r *Reconciler) AllFiles() ([]component.File, error) {
	return append(r.layout.Files(), component.File{Path: CAFile, Mode: 0o644, Text: string(r.ReadKey("ca.crt"))}), nil
}

// Start returns the step that starts a service. A unit that waits for an automatic restart does not count as started.
func (r *Reconciler) Start(name string) component.Step {
	i := slices.IndexFunc(r.deployed(), func(u Service) bool { return u.Name == name })
	step := component.Start(r.Machine, r.Root, r.deployed()[i].Unit(), "active")
	step.Name = strings.Replace(step.Name, "openstack-", "", 1)
	step.Limit = 3 * time.Minute
	return step
}

// Stop returns the step that stops an optional service, and removes its files and then its unit.
func (r *Reconciler) Stop(name string, files ...component.File) component.Step {
	files = append(files, component.File{Path: UnitDir + "/" + name})
	return component.Step{
		Name: "stop " + strings.TrimSuffix(strings.TrimPrefix(name, "openstack-"), ".service"),
		Check: func(context.Context) error {
			for _, f := range files {
				if _, err := os.Stat(r.Path(f.Path)); err == nil {
					return fmt.Errorf("not removed yet: /%s", f.Path)
				}
			}
			return nil
		},
		Apply: func(ctx context.Context) error {
			err := r.Machine.StopUnit(ctx, name)
			for _, f := range files {
				err = errors.Join(err, os.RemoveAll(r.Path(f.Path)))
			}
			return err
		},
	}
}

// StartIf returns the step that starts or stops an optional service.
func (r *Reconciler) StartIf(wanted bool, name string, files ...component.File) component.Step {
	if wanted {
		return r.Start(name)
	}
	return r.Stop(name, files...)
}

// ProbeAPI returns a check that a project's API responds at its public address, without a token.
func (r *Reconciler) ProbeAPI(x Project) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		transport, err := r.transport()
		if err != nil {
			return err
		}
		defer transport.CloseIdleConnections()
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.URL(x.Port, x.Health), nil)
		if err != nil {
			return fmt.Errorf("cannot query %s: %w", x.Name, err)
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return fmt.Errorf("%s is not responding: %w", x.Name, err)
		}
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			return fmt.Errorf("%s closed the connection: %w", x.Name, err)
		}
		if response.StatusCode >= 500 {
			return fmt.Errorf("%s returned %s", x.Name, response.Status)
		}
		r.recordResponse(x.Name)
		return nil
	}
}

// Throttled wraps a step whose check is expensive for the services: after a success, the check is skipped for a
// minute. A check times out after a minute.
func (r *Reconciler) Throttled(step component.Step) component.Step {
	desired, err := json.Marshal([]any{r.Spec, r.Accounts, r.Generation, r.CephGeneration})
	if err != nil {
		return component.Impossible(step.Name, err)
	}
	key := r.Address + " " + r.Endpoint() + " " + string(desired)
	check := step.Check
	step.Check = func(ctx context.Context) error {
		return r.Throttle.Check(step.Name, key, r.Now, func() error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return check(ctx)
		})
	}
	return step
}
