package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// nfsSteps use NFS and a local volume on the worker, which must be a VM. It is also the NFS server, because no other
// machine of a lab has a kernel with one.
func (s *site) nfsSteps() {
	s.T.Helper()
	s.Step("a pod mounts NFS, and its host opens no port", s.mountNFS)
	s.Step("its local volume grows while it is mounted", func(ctx context.Context) error {
		if err := s.resizeClaim(ctx, "data-nfs-0", "256Mi"); err != nil {
			return err
		}
		return s.awaitPodOutput(ctx, "nfs-0",
			"fallocate --length 128MiB /data/large; echo local >/data/file; sync -f /data; echo grown", "grown")
	})
	s.Step("a host with a local volume is not forgotten", func(ctx context.Context) error {
		return refused(s.Query(ctx, &api.AdminResult{}, "host", "forget", "worker-0", "--keep-disks"), "local volumes")
	})
	s.Step("the host restarts while the NFS server is unreachable", s.restartWithoutNFS)
}

// serveNFS starts an NFSv4 server, which runs until the next boot.
const serveNFS = `mkdir -p /var/lib/nfs /var/lib/export; touch /var/lib/nfs/etab
	modprobe nfsd; mountpoint -q /proc/fs/nfsd || mount -t nfsd nfsd /proc/fs/nfsd
	exportfs -o rw,fsid=0,no_root_squash,no_subtree_check 127.0.0.1:/var/lib/export
	systemd-run --quiet rpc.mountd --foreground --no-nfs-version 3
	rpc.nfsd --no-nfs-version 3 --grace-time 10 --lease-time 10 2`

func (s *site) mountNFS(ctx context.Context) error {
	const ports = `ss -Hltun | awk '{print $1, $5}' | sort`
	if out, err := s.Exec(ctx, s.Worker, "ss -Hltun sport = :111"); err != nil || out != "" {
		return errors.Join(err, fmt.Errorf("rpcbind listens: %s", out))
	}
	before, err := s.Exec(ctx, s.Worker, serveNFS+"\n"+ports)
	if err != nil {
		return err
	}
	if err := s.Apply(ctx, "nfs.yaml"); err != nil {
		return err
	}
	if err := s.awaitPodOutput(ctx, "nfs-0", "echo shared >/direct/file; cat /claimed/file", "shared"); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error { // a client's UDP socket may come and go
		after, err := s.Exec(ctx, s.Worker, ports)
		if err == nil && after != before {
			err = fmt.Errorf("the host listened on\n%s\nand now on\n%s", before, after)
		}
		return err
	})
}

// restartWithoutNFS drops the server's packets while a pod writes, so that the shutdown finds unwritten data.
func (s *site) restartWithoutNFS(ctx context.Context) error {
	before, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
	if err != nil {
		return err
	}
	if err := s.awaitPodOutput(ctx, "nfs-0",
		"(while sleep 1; do echo line; done) >/direct/log 2>&1 </dev/null &", ""); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Worker, `nft 'add table ip outage
		add chain ip outage input { type filter hook input priority 0; }
		add rule ip outage input tcp dport 2049 drop'`); err != nil {
		return err
	}
	start := time.Now()
	if err := s.Roost(ctx, "host", "restart", "worker-0"); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if h.BootID == before.BootID {
			return errors.New("it has not restarted")
		}
		return e2e.Ready(start, "kubernetes")(h)
	}); err != nil {
		return err
	}
	s.Figure("restart with an unreachable NFS server, to Kubernetes ready again", e2e.Since(start))
	if err := s.Script(ctx, s.Worker, serveNFS); err != nil {
		return err
	}
	return s.awaitPodOutput(ctx, "nfs-0", "cat /claimed/file /data/file", "shared local")
}
