// Command volumed is the CSI driver for the volumes of this host. roostd writes the units that start it.
//
//	volumed serve      serve the CSI API for Ceph volumes until terminated
//	volumed local      serve it for local volumes
//	volumed release    unmount and detach all volumes at shutdown
//	volumed export     provide one image as a loop device; serve starts it on hosts without the kernel's client
//	volumed mount      mount the volume of a service group's instance
//	volumed unmount    unmount and detach it
//	volumed freeze     freeze the file system of a volume until terminated, for at most 10 seconds
//	volumed thaw       thaw it, if that process was killed
//	volumed repair     run the repair of a volume that roostd has requested
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/volume"
	"roost/appliance/component/volume/health"
	"roost/appliance/component/volume/local"
	"roost/appliance/linux"
)

const usage = "usage: volumed serve | local | release [flags] | export [flags] POOL/IMAGE MODE | " +
	"mount | unmount | freeze | thaw [flags] | repair"

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	log := linux.Log(stderr)
	verbs := []string{"serve", "local", "release", "export", "mount", "unmount", "freeze", "thaw", "repair"}
	if len(args) == 0 || !slices.Contains(verbs, args[0]) {
		fmt.Fprintln(stderr, usage)
		return 2
	}
	cluster := &volume.Cluster{}
	driver := &volume.Driver{Cluster: cluster, Log: log}
	releaser := volume.Releaser{Cluster: cluster, Log: log}
	flags := flag.NewFlagSet("volumed", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cluster.Program, "rbd", "rbd", "path of the rbd program")
	flags.StringVar(&cluster.Config, "conf", "", "path of ceph.conf")
	flags.StringVar(&cluster.User, "id", "", "Ceph user, without client.")
	flags.StringVar(&cluster.Keyring, "keyring", "", "file with the user's key")
	flags.StringVar(&driver.Pool, "pool", "kubernetes", "default pool, for storage classes without one")
	flags.StringVar(&driver.Node, "node", "", "name of this host in Kubernetes")
	host := flags.String("host", "", "ID of this host, which pins local volumes")
	socket := flags.String("socket", "", "socket to serve on")
	registry := flags.String("registry", "", "plugin registration directory of the kubelet")
	flags.StringVar(&releaser.Pods, "pods", "", "cgroup of all pods, which are terminated, then killed")
	flags.DurationVar(&releaser.GracePeriod, "patience", 25*time.Second, // frozen: name of a flag
		"grace period of pods after SIGTERM")
	var service volume.ServiceVolume
	flags.StringVar(&service.ID, "volume", "", "volume to mount, unmount, freeze or thaw, as POOL/IMAGE")
	flags.Int64Var(&service.Size, "size", 0, "its size in bytes")
	flags.StringVar(&service.Path, "path", "", "its mount point")
	flags.StringVar(&service.Owner, "owner", "root:root", "its owner")
	if err := flags.Parse(args[1:]); err != nil {
		return 2
	}
	cluster.User = userIn(cluster.Keyring, cluster.User)
	if args[0] == "export" || args[0] != "local" && !volume.HasKernelClient() {
		useFUSE(cluster)
	}
	var err error
	switch {
	case args[0] == "export":
		if err = cluster.Export(ctx, flags.Arg(0), flags.Arg(1), stdout); err != nil {
			log.Error("export failed", "error", err)
			return volume.ExitStatus(err)
		}
	case args[0] == "mount":
		err = driver.MountService(ctx, service)
	case args[0] == "unmount":
		err = driver.UnmountService(ctx, service)
	case args[0] == "freeze":
		err = cluster.Freeze(ctx, service.ID, func() error { return linux.Machine{}.Notify(true, "frozen") })
	case args[0] == "thaw":
		if code := os.Getenv("EXIT_CODE"); code == "killed" || code == "dumped" { // a freeze of others remains
			err = cluster.Thaw(ctx, service.ID)
		}
	case args[0] == "repair":
		err = repair(ctx, driver, stdout)
	case args[0] == "release":
		err = releaser.Release(ctx)
	case driver.Node == "" || *socket == "" || args[0] == "local" && *host == "":
		fmt.Fprintln(stderr, "volumed: serve needs -node and -socket, and local also -host")
		return 2
	case args[0] == "local":
		node := &volume.Local{Node: driver.Node, Host: *host, Pool: local.Pool{Dir: "/" + local.Dir}, Log: log}
		err = node.Serve(ctx, *socket, *registry)
	default:
		err = driver.Serve(ctx, *socket, *registry)
	}
	if err != nil && (service.ID != "" || !errors.Is(err, context.Canceled)) {
		log.Error("volumed failed", "error", err)
		return 1
	}
	return 0
}

// userIn returns the name that a user has in the first entry of a keyring. A rotation of its key adds a suffix.
func userIn(keyring, user string) string {
	text, _ := os.ReadFile(keyring) // Ceph's programs report a missing one
	header, _, _ := strings.Cut(string(text), "]")
	if suffix, found := strings.CutPrefix(header, "[client."+user+"-"); found {
		return user + "-" + suffix
	}
	return user
}

func useFUSE(c *volume.Cluster) {
	c.FUSE = &volume.FUSE{Dir: "/run/volumed", Scope: true, Export: []string{os.Args[0], "export",
		"-conf=" + c.Config, "-id=" + c.User, "-keyring=" + c.Keyring}}
}

func repair(ctx context.Context, d *volume.Driver, out io.Writer) error {
	request, err := d.Health.Repair()
	if err != nil || request.State != api.Running {
		return err
	}
	c := d.Cluster
	c.Config = d.Health.Path(health.ConfigFile)
	c.User = request.User
	c.Keyring = d.Health.Path(health.KeyringFile)
	if c.FUSE != nil {
		useFUSE(c)
	}
	return d.Repair(ctx, request, out)
}
