package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// startOwnClients starts the clients. Those of RBD and CephFS have a user of their own, which no rotation changes.
func (s *site) startOwnClients(ctx context.Context) error {
	if err := s.ceph(ctx, nil, "auth", "get-or-create", "client.writer", "mon", "allow *",
		"osd", "allow *", "mds", "allow *", "--format=plain", "-o", "ceph.client.writer.keyring"); err != nil {
		return err
	}
	return s.startClients(ctx)
}

// rotationSteps rotate the secrets of Ceph through a power cut.
func (s *site) rotationSteps() {
	s.T.Helper()
	s.Step("copy the credentials: each is accepted", func(ctx context.Context) error {
		return s.trySecrets(ctx, "copy", "accepted")
	})
	s.Step("a rotation starts, and waits for the active controller, which loses its power", s.interruptRotation)
	s.Step("the rotation completes", func(ctx context.Context) error {
		began := time.Now()
		if err := s.finishRotation(ctx); err != nil {
			return err
		}
		s.Figure("rotation, from the return of the host", e2e.Since(began))
		s.measure("rotation", began, nil, rbdImage, cephFS)
		if err := os.Remove(s.Path("access", "ceph.client.admin.keyring")); err != nil {
			return err
		}
		if err := s.fetchAccess(ctx); err != nil {
			return err
		}
		return s.awaitHealed(ctx)
	})
	s.Step("each old credential is refused", func(ctx context.Context) error {
		return s.trySecrets(ctx, "try", "refused")
	})
}

// TestCloudSecrets rotates the secrets of all components on a controller and a worker, while a VM and pods write.
func TestCloudSecrets(t *testing.T) { start(t, "cloud/secrets").rotateAll(first, worker) }

// TestSecretsAlone does so on one host, where the VM cannot migrate.
func TestSecretsAlone(t *testing.T) { start(t, "cloud/secrets-alone").rotateAll(first) }

func (s *site) rotateAll(hosts ...string) {
	s.kubernetes = true
	s.writerPods = len(hosts)
	s.Build("1", "all-in-one")
	s.Build("compute", "all-in-one")
	s.installCloud()
	if len(hosts) > 1 {
		s.Step("a worker joins", s.addHypervisor)
	}
	var g *guest
	s.Step("a VM starts with a disk and a volume", func(ctx context.Context) (err error) {
		g, err = s.startGuest(ctx, "writer", "--host "+hosts[len(hosts)-1]+
			" --block-device source_type=blank,destination_type=volume,volume_size=1")
		return err
	})
	s.Step("a pod on each host writes to its volumes", func(ctx context.Context) error {
		s.kinds = append(s.kinds, podVolume, sharedVolume)
		if err := s.fetchAccess(ctx); err != nil {
			return err
		}
		if err := s.prepareWriters(ctx); err != nil {
			return err
		}
		if err := s.preparePods(ctx); err != nil {
			return err
		}
		if err := s.apply(ctx, "secrets.yaml"); err != nil {
			return err
		}
		if err := s.apply(ctx, "writers.yaml", "replicas: 3", fmt.Sprint("replicas: ", len(hosts)),
			", service]", "]"); err != nil {
			return err
		}
		return s.awaitSteady(ctx, time.Now(), hosts)
	})
	var credential struct{ ID string }
	s.Step("copy the credentials: each is accepted", func(ctx context.Context) error {
		if err := s.openstack(ctx, nil, "user create visitor --password visitor"); err != nil {
			return err
		}
		if err := s.openstack(ctx, &credential, "credential create visitor kept"); err != nil {
			return err
		}
		return s.trySecrets(ctx, "copy", "accepted")
	})
	s.Step("rotate: the VM keeps its records, and its boot ID if it can migrate", func(ctx context.Context) error {
		return g.keepsWriting(ctx, func() error {
			if err := s.Roost(ctx, "site", "rotate-secrets", "--yes"); err != nil {
				return err
			}
			return s.finishRotation(ctx)
		})
	})
	s.Step("each old credential is refused", func(ctx context.Context) error {
		return s.trySecrets(ctx, "try", "refused")
	})
	s.Step("a stored credential and the VM's screen are readable", func(ctx context.Context) error {
		if err := s.fetchCloud(ctx); err != nil {
			return err
		}
		if err := s.openstack(ctx, nil, "credential show "+credential.ID); err != nil {
			return err
		}
		return g.checkConsole(ctx)
	})
	s.Step("the VM restarts with every record", func(ctx context.Context) error {
		return g.restarted(ctx, "hard reboot", func() error {
			return s.openstack(ctx, nil, "server reboot --hard --wait "+g.name)
		})
	})
	s.Step("the pods still write, and a new kubeconfig reads their nodes' metrics", func(ctx context.Context) error {
		s.hosts = hosts
		if err := s.fetchAccess(ctx); err != nil {
			return err
		}
		if err := s.awaitSteady(ctx, time.Now(), s.hosts); err != nil {
			return err
		}
		return s.await(ctx, func() error { return s.checkMetrics(ctx, s.hosts) })
	})
	s.Step("aggregated API servers trust only the new CAs", func(ctx context.Context) error {
		return s.await(ctx, func() error {
			published, err := s.Kubectl(ctx, "", "get", "configmap", "-n", "kube-system",
				"extension-apiserver-authentication", "-o", "jsonpath={.data.requestheader-client-ca-file}")
			if n := strings.Count(published, "BEGIN CERTIFICATE"); err == nil && n != 1 {
				return fmt.Errorf("%d CAs of the front proxy are published", n)
			}
			return err
		})
	})
	s.finish()
	if len(hosts) > 1 {
		s.Step("Chromium migrates the VM, which keeps its connection", g.migrateOnPage)
		s.Step("a forgotten worker's certificates are refused, and the VM keeps running", g.forgetHypervisor)
	}
}

// forgetHypervisor offers the worker's certificates to the first host, before and after the worker is forgotten.
func (g *guest) forgetHypervisor(ctx context.Context) error {
	script, err := os.ReadFile("testdata/peer.py")
	if err != nil {
		return err
	}
	if err := g.Upload(ctx, "peer.py", string(script)); err != nil {
		return err
	}
	if err := g.migrate(ctx, first); err != nil {
		return err
	}
	for _, name := range []string{"libvirt", "relay"} {
		pair, err := g.Exec(ctx, g.machines[worker],
			"cd /var/lib/roost/openstack-compute; cat "+name+".crt "+name+".key")
		if err != nil {
			return err
		}
		if err := g.Upload(ctx, name+".pem", pair+"\n"); err != nil {
			return err
		}
	}
	offer := func(want string) error {
		return g.await(ctx, func() error {
			got, err := g.Exec(ctx, g.machines[first], "cd "+e2e.ClientDir+"; python3 peer.py")
			if err == nil && got != want {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return err
		})
	}
	before, err := g.ask(ctx, "read")
	if err != nil {
		return err
	}
	if err := offer("libvirt accepted\nrelay accepted"); err != nil {
		return err
	}
	if err := g.powerOff(worker); err != nil {
		return err
	}
	if err := g.awaitHost(ctx, worker, offline); err != nil {
		return err
	}
	if err := g.site.forget(ctx, worker, "--force"); err != nil {
		return err
	}
	if err := offer("libvirt refused\nrelay refused"); err != nil {
		return err
	}
	return g.await(ctx, func() error {
		after, err := g.ask(ctx, "read")
		if err == nil && after.boot != before.boot {
			g.T.Error("the VM has restarted")
		}
		return err
	})
}

// trySecrets runs secrets.py on the first controller. Every credential must have the outcome.
func (s *site) trySecrets(ctx context.Context, verb, outcome string) error {
	script, err := os.ReadFile("testdata/secrets.py")
	status, failed := s.SiteStatus(ctx)
	if err != nil {
		return err
	}
	if failed != nil {
		return failed
	}
	if err := s.Upload(ctx, "try.py", string(script)); err != nil {
		return err
	}
	out, err := s.Exec(ctx, s.machines[first],
		fmt.Sprintln("python3", e2e.ClientDir+"/try.py", verb, status.Placement.Managers[0].Address))
	if err != nil {
		return err
	}
	fmt.Fprintln(s.Out, "     ", strings.ReplaceAll(out, "\n", ", "))
	n := strings.Count(out, " "+outcome)
	all := strings.Count(out, "\n") + 1
	s.Figure("credentials "+outcome, fmt.Sprintf("%d of %d", n, all))
	if n != all {
		return fmt.Errorf("only %d of %d credentials are %s", n, all, outcome)
	}
	return nil
}

// interruptRotation cuts the power while the keys of the monitors and of client.admin change.
func (s *site) interruptRotation(ctx context.Context) error {
	if err := s.awaitHealed(ctx); err != nil {
		return err
	}
	active, err := s.Active(ctx)
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "site", "rotate-secrets", "--yes"); err != nil {
		return err
	}
	reaches := func(text string) error {
		return s.await(ctx, func() error {
			var status api.SecretsStatus
			err := s.Query(ctx, &status, "site", "secrets")
			if now := fmt.Sprint(status.Rotation.Stage, ": ", status.Waiting); !strings.HasPrefix(now, text) {
				return cmp.Or(err, errors.New(now))
			}
			return nil
		})
	}
	if err := s.Refused(ctx, []string{"secrets are being rotated"}, "update", "start", s.Digest("1")); err != nil {
		return err
	}
	if err := reaches("switching"); err != nil {
		return err
	}
	if err := s.powerOff(active); err != nil {
		return err
	}
	if err := reaches("switching: " + active + " is offline"); err != nil {
		return err
	}
	return s.powerOn(ctx, active)
}

func (s *site) finishRotation(ctx context.Context) error {
	var status api.SecretsStatus
	err := s.Roost(ctx, "site", "secrets", "--wait")
	if err == nil {
		err = s.Query(ctx, &status, "site", "secrets")
	}
	if err == nil && (status.Rotation.Stage != api.Done || len(status.Exposures) > 0) {
		err = fmt.Errorf("the state is %+v", status.Secrets)
	}
	return err
}

// keepsWriting runs an action while the guest writes. Unlike unbroken, it allows for the restart of Ceph's only host.
func (g *guest) keepsWriting(ctx context.Context, action func() error) error {
	last, err := g.ask(ctx, "read")
	if err != nil {
		return err
	}
	write := func() error {
		now, err := g.ask(ctx, "read")
		if err == nil && (now.boot != last.boot && len(g.workers) > 0 || now.record < last.record) {
			g.T.Errorf("the VM had acknowledged %+v, and has %+v", last, now)
		}
		if err == nil {
			now, err = g.ask(ctx, fmt.Sprint("write ", now.record+1))
		}
		if err == nil {
			last = now
		}
		return err
	}
	done := make(chan error)
	go func() { done <- action() }()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
			_ = write() // only acknowledged records count
		case err := <-done:
			g.Figure("records of the VM during the rotation", fmt.Sprint(last.record))
			if err != nil {
				return err
			}
			return g.await(ctx, write)
		}
	}
}
