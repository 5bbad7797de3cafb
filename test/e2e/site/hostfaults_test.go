package site

import (
	"context"
	"time"
)

const (
	// An interface with a cable of its own, to a router that is not there.
	looseLink = `
ip link add loose type veth peer name cable
ip address add 192.0.2.9/24 dev loose; ip link set cable up; ip link set loose up
ip route add default via 192.0.2.1 dev loose`
	shakenLink = `
sleep 3 # until the host has seen that it uses the interface
for i in 1 2 3 4 5 6; do ip link set cable down; sleep 0.5; ip link set cable up; sleep 0.5; done`

	// What the time service leaves that has had no answer since it started ten minutes ago. Containers have none.
	silentClock = "mkdir -p /run/systemd/timesync; touch -d '10 minutes ago' /run/systemd/timesync"
)

// hostFaults are those that a container can show which runs no component.
func (s *site) hostFaults() []siteFault {
	in := func(script string) func(context.Context) error {
		return func(ctx context.Context) error { return s.Script(ctx, s.Worker, script) }
	}
	const unit = "worker-0/service/"
	return []siteFault{
		{
			kind: "gateway-unreachable", on: "worker-0", text: "gateway 192.0.2.1 does not respond",
			inject: in(looseLink), repair: in("ip link delete loose"),
			// the kernel is asked at one look, has the answer at the next, and forgets it with the signal
			period: 90 * time.Second,
		},
		{
			kind: "service-failed", on: unit + "broken.service", text: "broken.service failed",
			inject: in("systemd-run --unit=broken /bin/false"), repair: in("systemctl reset-failed broken"),
			period: 10 * time.Second,
		},
		// because of that service
		{kind: "host-unhealthy", on: "worker-0", text: "broken.service", period: 10 * time.Second},
		{
			kind: "service-restarts", on: unit + "restless.service",
			text:   "restless.service restarted at least 3 times",
			inject: in("systemd-run --unit=restless -p Restart=always -p RestartSec=1 -p StartLimitIntervalSec=0 sleep 1"),
			repair: in("systemctl stop restless"), period: 10 * time.Second, lasts: 10 * time.Minute,
		},
		{
			kind: "service-files-short", on: unit + "greedy.service", text: "of its open file limit",
			inject: in(`
mkdir -p /run/many; cd /run/many; touch $(seq 570)
systemd-run --unit=greedy -p LimitNOFILE=600 -p WorkingDirectory=/run/many sh -c 'exec tail -f $(seq 570)'`),
			repair: in("systemctl stop greedy; rm -r /run/many"), period: time.Minute,
		},
		{
			kind: "clock-unsynchronised", on: "worker-0", text: "no time server responds",
			inject: in(silentClock), repair: in("rm -r /run/systemd/timesync"), period: time.Minute,
		},
		{
			// it ends by itself
			kind: "custom", on: "worker-0/program/backup/copy", text: "the copy ended with status 1",
			inject: in("roost alarm raise copy 'the copy ended with status 1' --severity minor --program backup --expires 5m"),
			lasts:  5 * time.Minute,
		},
		{
			kind: "link-unstable", on: "worker-0/link/loose", text: "loose", inject: in(shakenLink),
			period: 5 * time.Second, lasts: 10 * time.Minute,
		},
		{
			kind: "link-down", on: "worker-0/link/loose", text: "loose", inject: in("ip link set cable down"),
			period: 5 * time.Second,
		},
	}
}
