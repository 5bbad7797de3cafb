package main

import (
	"context"
	_ "embed"
	"errors"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/lab"
)

const workloadRecipe = `include: ["roost:kubernetes-ceph.yaml"]
name: workloads
version: 1.0.0
packages: [fio, iperf3, sockperf]
`

// workloadScript defines the shell functions that run in the lab's network.
//
//go:embed workloads.sh
var workloadScript string

// workloadSite is a controller with Kubernetes and Ceph, and a worker. Both are containers.
type workloadSite struct{ *bench }

// workloads measures what pods and volumes get from a site.
func (b *bench) workloads(ctx context.Context) (rows []Row, err error) {
	if err := b.buildWorkloads(ctx); err != nil {
		return nil, err
	}
	s := workloadSite{b}
	defer func() {
		_, failed := output(context.WithoutCancel(ctx), s.lab("down")...)
		err = errors.Join(err, failed)
	}()
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // the scripts wait without a limit
	defer cancel()
	if err := s.install(ctx); err != nil {
		return nil, err
	}
	for _, measure := range []func(context.Context) ([]Row, error){s.podStart, s.podNetwork, s.blockDevices} {
		more, failed := measure(ctx)
		rows = append(rows, more...)
		err = errors.Join(err, failed)
	}
	return rows, err
}

func (b *bench) buildWorkloads(ctx context.Context) error {
	if _, err := b.built(ctx); err != nil {
		return err
	}
	b.say("build of kubernetes-ceph with fio, iperf3 and sockperf")
	err := errors.Join(os.RemoveAll(b.path("workloads")),
		copyFile("recipes/kubernetes-ceph.lock", b.path("recipes", "workloads.lock")))
	if err == nil {
		_, err = b.makeLock(ctx, "workloads.yaml", workloadRecipe)
	}
	if err == nil {
		_, err = b.roost(ctx, io.Discard, "build", b.path("recipes", "workloads.yaml"), "--mirror="+b.mirror,
			"--keys", b.path("keys"), "--depot", b.path("workloads", "depot"))
	}
	return err
}

// lab returns the command line of a verb of roost lab.
func (s workloadSite) lab(arguments ...string) []string {
	dir := s.path("workloads")
	return append([]string{"env", "--chdir", dir, "--unset", "ROOST_SITE", "XDG_STATE_HOME=" + dir,
		"XDG_CONFIG_HOME=" + dir, "PATH=" + dir + ":" + s.dir + ":" + os.Getenv("PATH"),
		"roost", "lab", "--name", "bench"}, arguments...)
}

// script returns the command line of a call of the functions of workloadScript.
func (s workloadSite) script(call string) []string {
	return s.lab("exec", "--", "bash", "-euc", workloadScript+call)
}

func (s workloadSite) install(ctx context.Context) error {
	s.say("installing two containers")
	_, err := output(ctx, s.lab(slices.Concat(strings.Fields("up --kind container --machines 2 --memory 16384"),
		[]string{"--depot", "depot"}, slices.Repeat([]string{"--data-disk", "10"}, 6))...)...)
	if err != nil {
		return err
	}
	l, err := lab.Open(lab.Config{Name: "bench", Dir: s.path("workloads", "roost", "lab", "bench")})
	if err != nil {
		return err
	}
	first, err := l.Machine("c1")
	if err == nil {
		_, err = output(ctx, s.script("install_site "+first.MAC())...)
	}
	return err
}

// compare calls a function for both sides in turn, five times. It prints a number for each row, which gets the median.
func (s workloadSite) compare(ctx context.Context, function, peer string, rows []Row) ([]Row, error) {
	const rounds = 5
	values := make([][2][]float64, len(rows))
	for round := range 2 * rounds {
		side := (round + round/2) % 2 // they take turns at going first
		out, err := output(ctx, s.script(function+[]string{" own", " peer"}[side])...)
		fields := strings.Fields(out)
		s.say("%s, %s: %s", function, []string{ours, peer}[side], fields)
		if err != nil || len(fields) != len(rows) {
			return nil, errors.Join(errors.New("cannot read the figures of "+function), err)
		}
		for i, text := range fields {
			value, err := strconv.ParseFloat(text, 64)
			if err != nil {
				return nil, err
			}
			values[i][side] = append(values[i][side], value)
		}
	}
	for i := range rows {
		for side, who := range []string{ours, peer} {
			all := slices.Sorted(slices.Values(values[i][side]))
			unit := rows[i].Unit
			rows[i].Results = append(rows[i].Results, Result{
				Who: who, Value: all[rounds/2],
				Note: "from " + unit.format(all[0]) + " to " + unit.format(all[rounds-1]),
			})
		}
	}
	return rows, nil
}

func (s workloadSite) podNetwork(ctx context.Context) ([]Row, error) {
	if _, err := output(ctx, s.script("start_servers")...); err != nil {
		return nil, err
	}
	return s.compare(ctx, "network", "host to host", []Row{
		{What: "TCP throughput between pods of two hosts", Unit: Rate, Target: Target{Times: 0.9}},
		{What: "  median round-trip time", Unit: Microseconds, Target: Target{Times: 1 / 1.2}},
	})
}

func (s workloadSite) blockDevices(ctx context.Context) ([]Row, error) {
	if _, err := output(ctx, s.script("create_images")...); err != nil {
		return nil, err
	}
	return s.compare(ctx, "disk", "Ceph's defaults", []Row{
		{What: "synchronous 4 KiB writes to RBD", Unit: Exchanges, Target: Target{Times: 1}},
		{What: "  p99 of their latency", Unit: Microseconds, Target: Target{Times: 1}},
		{What: "4 MiB reads from RBD", Unit: Rate, Target: Target{Times: 1}},
	})
}
