package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/syslog"
	"os"
	"os/signal"
	"syscall"

	"github.com/moby/sys/mountinfo"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/linux/transient"
	"roost/appliance/manager/fault/diagnosis"
	"roost/appliance/manager/fault/diskusage"
	"roost/appliance/manager/fault/journal"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/fault/shell"
)

// remoteRequests returns the poller that serves operators' requests for journals, diagnoses and shells.
func (d *daemon) remoteRequests(a *api.Assignment, site remote.Site) *remote.Poller {
	shells := &shell.Agent{Root: d.root, Host: a.Host, Name: a.Name, Reconcile: d.faults.Reconcile}
	shells.Report()
	agent := &diagnosis.Agent{
		Command: transient.Command, Allow: egress.RequireRoutable,
		Journal: new(journal.Agent).Serve, Shell: shells.Serve,
	}
	return &remote.Poller{Site: site, Serve: agent.Serve, Log: d.log}
}

// PrintDiskUsage measures the state partition for the daemon, outside its sandbox.
func PrintDiskUsage(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, diskusage.TimeLimit)
	defer cancel()
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter("/var"))
	if err != nil {
		return fmt.Errorf("cannot list the mounts: %w", err)
	}
	host := diskusage.Host{Var: "/var", Snapshots: linux.Machine{}.SnapshotUsage}
	for _, m := range mounts {
		host.Mounts = append(host.Mounts, m.Mountpoint)
	}
	usage, err := diskusage.Measure(ctx, host)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(usage)
}

// Shell serves a root shell for the daemon, and records it in the journal of its namespace.
func Shell(ctx context.Context, in io.Reader, out io.Writer) error {
	// The end of a lost connection must be recorded. An ignored signal would stay ignored in the shell.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	socket := "/run/systemd/journal." + shell.Namespace + "/dev-log"
	recording, err := syslog.Dial("unixgram", socket, syslog.LOG_INFO|syslog.LOG_AUTHPRIV, "shell")
	if err != nil {
		return fmt.Errorf("cannot record the shell: %w", err)
	}
	defer recording.Close()
	return shell.Run(ctx, in, out, recording)
}
