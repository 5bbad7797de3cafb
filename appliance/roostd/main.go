// Command roostd is the appliance daemon. It is in every image; what it does there depends on what the machine is.
//
//	roostd run      discover, or serve as a host of a site
//	roostd control  run the control plane of a site, on its controllers; control alone makes this one the only one left
//	roostd state    keep components' state of before a new release, or put it back, before any unit uses it
//	roostd render   write the generated part of /etc, before sysinit.target
//	roostd grow     make the state partition as large as the disk allows
//	roostd gate     run the health gates of the running release once and print the results
//	roostd front    end TLS for OpenStack's services, by the routes in the file named next
//
// Under the name roost it has the verbs by which people and scripts on a host report what is wrong there.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"syscall"

	"roost/appliance/cli"
	"roost/appliance/command"
	"roost/appliance/control"
	"roost/appliance/daemon"
	"roost/appliance/linux"
)

const usage = "usage: roostd run | control [alone] | state | render | grow | gate | front FILE"

func main() {
	if filepath.Base(os.Args[0]) == "roost" {
		os.Exit(report(os.Args[1:], os.Stderr))
	}
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// report is roost on a host.
func report(args []string, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c := command.OnHost()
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
	if len(args) != 1 && !alone && !(len(args) == 2 && args[0] == "front") {
		fmt.Fprintln(stderr, usage)
		return 2
	}
	var err error
	switch args[0] {
	case "run":
		debug.SetGCPercent(50)          // memory is dearer here than cycles
		debug.SetMemoryLimit(128 << 20) // soft: beyond it the collector works harder
		err = daemon.Run(ctx, log)
	case "control":
		debug.SetGCPercent(50)
		debug.SetMemoryLimit(256 << 20)
		if alone {
			signal.Ignore(syscall.SIGPIPE) // a lost connection must not leave the control plane stopped
			err = control.Alone(ctx, os.Stdin, stdout, log)
		} else {
			err = control.Run(ctx, log)
		}
	case "state":
		err = daemon.State("/", log)
	case "render":
		err = daemon.Render(ctx, log)
	case "grow":
		err = daemon.Grow(ctx, "/", log)
	case "gate":
		err = daemon.PrintGates(ctx, stdout)
	case "front":
		err = errors.New("front needs a file of routes")
		if len(args) == 2 {
			err = daemon.Front(ctx, args[1], log)
		}
	default:
		fmt.Fprintf(stderr, "roostd: no verb %q; %s\n", args[0], usage)
		return 2
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Error("roostd stops", "error", err)
		return 1
	}
	return 0
}
