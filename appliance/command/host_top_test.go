package command

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"roost/appliance/api"
)

func TestTopOfSite(t *testing.T) {
	var out strings.Builder
	err := printUsage(&out, &api.SiteUsage{
		Hosts: []api.HostUsage{
			{Name: "offline"}, {Name: "idle", Usage: api.Usage{"cpu": 0}},
			{Name: "controller-0", Usage: api.Usage{
				"cpu": 1, "memory": 0.5, "disk": 0.07, "diskRead": 999.6, "diskWrite": 1.25e6, "networkReceive": 321e6,
				"networkTransmit": 0, "temperature": -0.2,
			}},
		},
		Ceph: api.Usage{"stored": 1.2e12, "capacity": 4e12}, CephFull: time.Date(2100, 3, 4, 12, 0, 0, 0, time.Local),
	}, "cpu", "table")
	const want = `HOST          CPU   MEMORY  DISK  READ   WRITTEN  RECEIVED  SENT  TEMP
controller-0  100%  50%     7%    1kB/s  1.3MB/s  321MB/s   0B/s  0°C
idle          0%    -       -     -      -        -         -     -
offline       -     -       -     -      -        -         -     -

Ceph stores 1.2 TB of 4 TB, and will be full on about 2100-03-04.
`
	if err != nil || out.String() != want {
		t.Errorf("%v:\n%s", err, &out)
	}
}

func TestTopWide(t *testing.T) {
	var out strings.Builder
	err := printUsage(&out, &api.SiteUsage{
		Hosts: []api.HostUsage{{Name: "old"}, {Name: "new", Usage: api.Usage{
			"ioWait": 0.02, "load1": 1.5, "load5": 1, "load15": 0.25, "uptime": 90061,
		}}},
		Total: api.Usage{"cpu": 0.5, "cpuCount": 8, "memory": 0.25, "memorySize": 16 << 30},
	}, "cpu", "wide")
	const want = `HOST  CPU  MEMORY  DISK  READ  WRITTEN  RECEIVED  SENT  TEMP  IOWAIT  LOAD            UPTIME
new   -    -       -     -     -        -         -     -     2%      1.50,1.00,0.25  1d01h01m
old   -    -       -     -     -        -         -     -     -       -               -

The hosts use 50 % of 8 CPUs, 25 % of 16 GiB of memory.
`
	if err != nil || out.String() != want {
		t.Errorf("%v:\n%s", err, &out)
	}
}

func TestTopOfHost(t *testing.T) {
	from := time.Date(2026, 12, 20, 12, 0, 0, 0, time.Local)
	g := &api.Graphs{Period: "hour", From: from, To: from.Add(time.Hour), Step: 60, Gauges: api.HostGauges()}
	for minute := 30; minute < 60; minute++ {
		u := api.Usage{"cpu": float64(minute-30) / 29, "diskRead": 123e6, "temperature": -5}
		g.Points = append(g.Points, api.GraphPoint{Time: from.Add(time.Duration(minute) * time.Minute),
			Mean: u, Peak: u})
	}
	g.Marks = []api.GraphMark{{Kind: "alarm", Name: "leak\x1b[2J", Severity: api.Major, From: from, To: g.To}}
	var out strings.Builder
	if err := printGraphs(&out, g, "table"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"100 %     50 %      100 %     ···············▁▂▂▃",
		"▇██\n", "13:00  major alarm leak"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
	for line := range strings.Lines(out.String()) {
		if utf8.RuneCountInString(line) > 80 || strings.Contains(line, "\x1b") {
			t.Errorf("the line is too long or has an escape: %q", line)
		}
	}
}

func TestTopFailsWithoutASite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := repeatTop(ctx, io.Discard, func() error { return io.EOF }); !errors.Is(err, io.EOF) {
			t.Errorf("got %v", err)
		}
	})
}

func TestTopContinuesThroughAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stderr strings.Builder
		results := []error{nil, io.EOF, api.Misdirected.Errorf("standby"), nil, api.Denied.Errorf("removed")}
		err := repeatTop(t.Context(), &stderr, func() (err error) {
			err = results[0]
			results = results[1:]
			return err
		})
		if !api.Denied.In(err) || strings.Count(stderr.String(), "retrying") != 2 {
			t.Errorf("%v:\n%s", err, &stderr)
		}
	})
}
