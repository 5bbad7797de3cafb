package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/lab"
	"roost/images/sleep"
	"roost/test/e2e"
	"roost/test/scenario"
)

// reportAddress receives the reports of writer.py. The pods of testdata name it, too.
const reportAddress = lab.Gateway + ":7000"

// s3cmd is a shell function that runs the stock client with the operator's keys.
const s3cmd = `. ./s3.env; host=${AWS_ENDPOINT_URL#https://}
	s3() { s3cmd --config /dev/null --host "$host" --host-bucket "$host" --ca-certs "$AWS_CA_BUNDLE" "$@"; }
	`

// startClients starts the clients outside the site, which run until the test ends.
func (s *site) startClients(ctx context.Context) error {
	if err := s.prepareWriters(ctx); err != nil {
		return err
	}
	if _, err := s.stock(ctx, "", "rbd", "create", "volumes/records", "--size=4M", "--object-size=64K"); err != nil {
		return err
	}
	if _, err := s.Client(ctx, s3cmd+"s3 mb s3://records"); err != nil {
		return err
	}
	if err := s.startWriter(ctx); err != nil {
		return err
	}
	s.kinds = append(s.kinds, rbdImage, cephFS)
	s.repeat(ctx, bucket, s.putObject)
	if s.kubernetes {
		if _, err := s.kubectl(ctx, "create", "namespace", "records"); err != nil {
			return err
		}
		s.repeat(ctx, kubernetesAPI, s.postConfigMap)
	}
	return s.awaitSteady(ctx, time.Now(), s.hosts)
}

// startWriter starts the client of RBD and CephFS.
func (s *site) startWriter(ctx context.Context) error {
	ctx, s.stopWriter = context.WithCancel(ctx)
	cmd, err := s.Stock(ctx, "python3", "writer.py", reportAddress, outside, string(rbdImage), string(cephFS))
	if err != nil {
		return err
	}
	cmd.Stderr = s.Out
	if err := s.Lab.Start(cmd); err != nil {
		return err
	}
	s.clients.Go(func() { _ = cmd.Wait() }) // it is killed; had it ended earlier, its records would have stopped
	return nil
}

// prepareWriters gives the stock clients writer.py, and receives its reports.
func (s *site) prepareWriters(ctx context.Context) error {
	if s.receiving {
		return nil
	}
	s.receiving = true
	if err := e2e.Tool(ctx, "cp", "testdata/writer.py", s.Path("access")); err != nil {
		return err
	}
	var conn net.PacketConn
	err := s.Lab.Do(func() (err error) { conn, err = net.ListenPacket("udp", reportAddress); return err })
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	s.clients.Go(func() {
		for buffer := make([]byte, 256); ; {
			n, _, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			if report := strings.Fields(string(buffer[:n])); len(report) == 3 {
				s.ledger.add(client{kind(report[0]), report[1]}, report[2])
			}
		}
	})
	return nil
}

// repeat sends a request at a fixed rate, without waiting for the previous one, so that a pause is measured exactly
// and not by the timeout.
func (s *site) repeat(ctx context.Context, k kind, request func(ctx context.Context, record string) error) {
	s.kinds = append(s.kinds, k)
	var reasons sync.Map
	s.clients.Go(func() {
		for n := 0; sleep.For(ctx, 400*time.Millisecond); n++ {
			s.clients.Go(func() {
				limited, cancel := context.WithTimeout(ctx, scenario.Stretch(5*time.Second))
				defer cancel()
				record := fmt.Sprint(outside, ".", n)
				if err := request(limited, record); err != nil {
					record = failure
					if _, known := reasons.LoadOrStore(digits.ReplaceAllString(err.Error(), ""), nil); !known {
						fmt.Fprintf(s.Out, "      %s %s: %v\n", time.Now().Format(time.TimeOnly), k, err)
					}
				}
				s.ledger.add(client{k, outside}, record)
			})
		}
	})
}

// apply creates the objects of a file in testdata, with pairs of old and new text replaced.
func (s *site) apply(ctx context.Context, name string, replace ...string) error {
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		return err
	}
	_, err = s.stock(ctx, strings.NewReplacer(replace...).Replace(string(text)), "kubectl", "create", "-f", "-")
	return err
}

// preparePods gives the cluster the writer's script, and lets pods run the host's Python.
func (s *site) preparePods(ctx context.Context) error {
	if _, err := s.kubectl(ctx, "label", "--overwrite", "namespace", "default",
		"pod-security.kubernetes.io/enforce=privileged"); err != nil {
		return err
	}
	_, err := s.kubectl(ctx, "create", "configmap", "writer", "--from-file=writer.py")
	return err
}

// startPods starts the web server, and a writer on each host.
func (s *site) startPods(ctx context.Context) error {
	if err := s.preparePods(ctx); err != nil {
		return err
	}
	if err := s.apply(ctx, "web.yaml"); err != nil {
		return err
	}
	if err := s.apply(ctx, "writers.yaml", "replicas: 3", fmt.Sprint("replicas: ", s.writers())); err != nil {
		return err
	}
	s.kinds = append(s.kinds, podVolume, sharedVolume, podService)
	s.repeat(ctx, loadBalancer, s.getPage("8080"))
	if err := s.await(ctx, func() error { return s.checkReplicas(ctx) }); err != nil {
		return err
	}
	return s.awaitSteady(ctx, time.Now(), s.hosts)
}

// writers returns the number of writing pods. A witness has none.
func (s *site) writers() int { return cmp.Or(s.writerPods, 3-s.witnesses) }

// deleteWriters deletes the StatefulSet of the writers, and waits until its pods have ended.
func (s *site) deleteWriters(ctx context.Context) error {
	_, err := s.stock(ctx, "", "kubectl", "delete", "statefulset/writer", "--cascade=foreground", e2e.KubectlTimeout)
	return err
}

// checkReplicas checks that the web server and CoreDNS have two ready replicas.
func (s *site) checkReplicas(ctx context.Context) error {
	out, err := s.kubectl(ctx, "get", "deployments", "--all-namespaces", "-o",
		"jsonpath={range .items[*]}{.metadata.name}={.status.readyReplicas} {end}")
	if err == nil && out != "web=2 coredns=2" {
		err = fmt.Errorf("the ready replicas are %s", out)
	}
	return err
}

// clientsOf returns the clients of a kind that run outside the site, or on these hosts.
func clientsOf(k kind, hosts []string) (list []client) {
	if !k.inPod() {
		return []client{{k, outside}}
	}
	for _, name := range hosts {
		if name != witness {
			list = append(list, client{k, name})
		}
	}
	return list
}

// awaitSteady waits until the clients outside the site and those on hosts succeed again, after a time.
func (s *site) awaitSteady(ctx context.Context, since time.Time, hosts []string) error {
	return s.await(ctx, func() error {
		var stalled []client
		for _, k := range s.kinds {
			stalled = append(stalled, slices.DeleteFunc(clientsOf(k, hosts), func(c client) bool {
				return s.ledger.of(c).since(since).steady()
			})...)
		}
		if len(stalled) > 0 {
			return fmt.Errorf("not steady: %v", stalled)
		}
		return nil
	})
}

// verify reads all records back with new clients, and checks that no acknowledged one is missing.
func (s *site) verify(ctx context.Context) error {
	acknowledged := map[kind]history{}
	for _, k := range s.kinds {
		acknowledged[k] = s.ledger.ofKind(k).acknowledged()
	}
	if slices.Contains(s.kinds, podVolume) {
		if err := s.remount(ctx); err != nil {
			return err
		}
	}
	var errs []error
	for _, k := range s.kinds {
		if k.stores() {
			stored, err := s.read(ctx, k)
			errs = append(errs, err, s.compare(k, acknowledged[k], stored))
		}
	}
	return errors.Join(errs...)
}

func (s *site) compare(k kind, acknowledged history, stored string) error {
	lost := acknowledged.missing(stored)
	s.Figure(fmt.Sprintf("records in %s: acknowledged, lost", k), fmt.Sprintf("%d, %d", len(acknowledged), len(lost)))
	switch {
	case len(acknowledged) == 0:
		return fmt.Errorf("%s has acknowledged no record", k)
	case len(lost) > 0:
		return fmt.Errorf("%s has lost %d records, such as %s of %s; %d bytes were read", k, len(lost),
			lost[0].record, lost[0].at.Format(time.TimeOnly), len(stored))
	}
	return nil
}

// remount replaces the writers' pods, so that their volumes are read from Ceph and not from a cache.
func (s *site) remount(ctx context.Context) error {
	for _, args := range []string{
		"scale statefulset/writer --replicas=0",
		"wait --for=delete pods --selector app=writer " + e2e.KubectlTimeout,
		fmt.Sprint("scale statefulset/writer --replicas=", s.writers()),
	} {
		if _, err := s.stock(ctx, "", strings.Fields("kubectl "+args)...); err != nil {
			return err
		}
	}
	return s.awaitSteady(ctx, time.Now(), s.hosts)
}

// read returns all that the clients of a kind have stored.
func (s *site) read(ctx context.Context, k kind) (string, error) {
	const inPods = `for n in $(seq 0 $1); do kubectl exec writer-$n -- /usr/bin/bash -c "/usr/bin/cat $2"; done`
	if k == bucket {
		return s.readObjects(ctx)
	}
	return s.stock(ctx, "", map[kind][]string{
		rbdImage: {"rbd", "export", "--no-progress", "volumes/records", "-"},
		cephFS:   {"python3", "writer.py", "read-cephfs"},
		kubernetesAPI: {"kubectl", "get", "configmaps", "--namespace=records", "-o",
			"jsonpath={range .items[*]}{.data.record}{end}"},
		podVolume:    {"sh", "-ec", inPods, "sh", fmt.Sprint(s.writers() - 1), "/volume/records"},
		sharedVolume: {"sh", "-ec", inPods, "sh", "0", "/shared/*"},
	}[k]...)
}
