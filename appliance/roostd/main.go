// Command roostd is the appliance daemon. It is in every image, and its role depends on the machine.
//
//	roostd run            run discovery, or serve as a host of a site
//	roostd control        run the site's control plane on a controller, or the store on a witness
//	roostd control alone  make this controller the only one, after a permanent loss of quorum
//	roostd guard          send heartbeats, and freeze the guarded workloads when the lease expires
//	roostd level          roll a trial back if the host comes from a release before 0.4
//	roostd state          snapshot the components' state for a new release, or restore it after a rollback
//	roostd render         write the generated part of /etc, before sysinit.target
//	roostd kernel         load the configured modules and set the sysctls
//	roostd devices        create the configured virtual functions and bind their drivers
//	roostd grow           extend the state partition to the end of the disk
//	roostd encrypt        encrypt the data of a state partition whose conversion has begun
//	roostd gate           run the health gates of the running release once and print the results
//	roostd latency        measure the scheduling latency for roost site verify
//	roostd address        hold the address of a service group's instance
//	roostd poweroff TIME  cut the power after TIME, in case a shutdown is blocked
//	roostd front FILE     terminate TLS for OpenStack's services, with the routes in FILE
//	roostd proxy FILE     forward connections to the API servers of Kubernetes, with the routes in FILE
//	roostd vm-hook OP     decide, as libvirt's hook, whether a VM may start
//	roostd disk-usage     measure what uses the state partition, for roost host disk-usage
//	roostd shell          run and record a root shell, for roost host shell
//	roostd helm           run Helm for an application, in the sandbox that the control plane has started
//	roostd post-render    pin the images of that application, and protect its claims, as Helm's post-renderer
//	roostd stop-vms       shut the VMs of this host down
//
// When invoked as roost, it provides the verbs with which users and scripts on a host raise alarms and log events.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"

	"roost/appliance/cli"
	"roost/appliance/command/onhost"
	"roost/appliance/component/application/helm"
	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/roostd/daemon"
)

const usage = "usage: roostd run | control [alone] | guard | state | render | kernel | devices | grow | gate | address | " +
	"level | encrypt | latency | poweroff TIME | front FILE | proxy FILE | relay FILE | vm-hook OP | stop-vms | " +
	"directory | release-services | disk-usage | shell | helm | post-render"

func main() {
	runtime.MemProfileRate = 0 // etcd links the profiler, whose samples would take megabytes
	if filepath.Base(os.Args[0]) == "roost" {
		os.Exit(report(os.Args[1:], os.Stderr))
	}
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// report runs the roost command of a host.
func report(args []string, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c := onhost.Command()
	c.SetArgs(args)
	err := c.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	fmt.Fprintln(stderr, "roost:", cli.Printable(err.Error()))
	var usage *cli.UsageError
	if errors.As(err, &usage) {
		return 2
	}
	return 1
}

func run(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	log := linux.Log(stderr)
	alone := slices.Equal(args, []string{"control", "alone"})
	withArgument := len(args) == 2 &&
		slices.Contains([]string{"front", "proxy", "relay", "poweroff", "vm-hook"}, args[0])
	if len(args) != 1 && !alone && !withArgument {
		fmt.Fprintln(stderr, usage)
		return 2
	}
	var err error
	switch args[0] {
	case "run":
		debug.SetGCPercent(50)          // memory is scarcer here than CPU time
		debug.SetMemoryLimit(128 << 20) // a soft limit, above which the collector runs more often
		err = daemon.Run(ctx, log)
	case "control":
		control.LimitMemory()
		if alone {
			signal.Ignore(syscall.SIGPIPE) // a lost connection must not leave the control plane stopped
			err = control.Alone(ctx, os.Stdin, stdout, log)
		} else {
			err = control.Run(ctx, log)
		}
	case "guard":
		err = daemon.Guard(ctx, log)
	case "level":
		err = daemon.CheckLevel(ctx, log)
	case "state":
		err = daemon.State("/", log)
	case "render":
		err = daemon.Render(ctx, log)
	case "kernel":
		err = daemon.Kernel(ctx)
	case "devices":
		err = daemon.Devices(ctx)
	case "grow":
		err = daemon.Grow(ctx, "/", log)
	case "encrypt":
		err = daemon.Encrypt(ctx)
	case "gate":
		err = daemon.PrintGates(ctx, stdout)
	case "latency":
		err = daemon.Latency(ctx)
	case "address":
		err = daemon.Address(ctx, log)
	case "poweroff":
		err = daemon.PowerOffAfter(ctx, args[len(args)-1])
	case "vm-hook":
		if err := daemon.VMHook(ctx, args[len(args)-1], os.Stdin); err != nil { // also if it was interrupted
			fmt.Fprintln(stderr, err)
			return 1
		}
	case "directory":
		signal.Ignore(syscall.SIGPIPE) // a lost connection must not leave incomplete files

		if err := daemon.ServeDirectory(ctx, os.Stdin, stdout); err != nil { // the daemon reports it
			fmt.Fprintln(stderr, err)
			return 1
		}
	case "disk-usage":
		err = daemon.PrintDiskUsage(ctx, stdout)
	case "shell":
		err = daemon.Shell(ctx, os.Stdin, stdout)
	case "helm":
		err = helm.Serve(helm.WorkDir, []string{"/usr/bin/roostd", "post-render"}, os.Stdin, stdout)
	case "post-render":
		err = helm.PostRender(os.Stdin, stdout)
	case "release-services":
		err = daemon.ReleaseServices()
	case "stop-vms":
		err = daemon.StopVMs(ctx)
	case "front":
		err = errors.New("front needs a file of routes")
		if len(args) == 2 {
			err = daemon.Front(ctx, args[1], log)
		}
	case "relay":
		err = errors.New("relay needs a file of routes")
		if len(args) == 2 {
			err = daemon.Relay(ctx, args[1], log)
		}
	case "proxy":
		err = errors.New("proxy needs a file of routes")
		if len(args) == 2 {
			debug.SetGCPercent(50)
			err = daemon.Proxy(ctx, args[1], log)
		}
	default:
		fmt.Fprintf(stderr, "roostd: no verb %q; %s\n", args[0], usage)
		return 2
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Error("roostd exits", "error", err)
		return 1
	}
	return 0
}
