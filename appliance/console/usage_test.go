package console

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

// exampleUsage returns the usage of hosts of equal size.
func exampleUsage(hosts []*api.Host) *api.SiteUsage {
	out := &api.SiteUsage{Total: api.Usage{}}
	online := only(hosts, func(h *api.Host) bool { return h.Vitals != nil })
	for i, h := range online {
		n := float64(i % 3)
		u := api.Usage{
			"cpu": 0.08 + 0.13*n*n, "memory": float64(h.Vitals.Used) / float64(h.Memory), "disk": 0.22 + 0.08*n,
			"diskSize": 940e9, "ioWait": 0.012, "load1": 6.84, "load5": 7.1, "load15": 9.32,
			"uptime": (9*24 + 14 + n) * 3600,
		}
		out.Hosts = append(out.Hosts, api.HostUsage{Host: h.ID, Name: h.Name, Usage: u})
		for _, ratio := range []string{"cpu", "memory", "disk"} {
			out.Total[ratio] += u[ratio] / float64(len(online))
		}
		out.Total["cpuCount"] += float64(h.CPUs)
		out.Total["memorySize"] += float64(h.Memory)
		out.Total["diskSize"] += u["diskSize"]
	}
	if hosts[0].Components != nil {
		out.Ceph = api.Usage{"stored": 2.2e12, "capacity": 3.84e12}
	}
	return out
}

// textOf returns the text of a page, with single spaces in place of its markup.
func textOf(h *harbour, path string) string {
	page := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(ask(h, path).Body.String(), " ")
	return strings.Join(strings.Fields(page), " ")
}

func TestUsageOnFirstScreens(t *testing.T) {
	h := healthy()
	h.answers["GET /v1/usage"].(*api.SiteUsage).Hosts[1].Usage["cpu"] = 1
	const row = "worker-0 worker available 100 % 63 % 30 % 9 d 15 h"
	contains(t, textOf(h, "/"), "CPU 30 % of 96 CPUs", "of 192 GiB", "Local storage 30 % 846 GB of 2.8 TB",
		"Ceph storage 57 % 2.2 TB of 3.8 TB", "Hosts online 3 of 3", row)
	contains(t, textOf(h, "/hosts"), row)
	contains(t, textOf(h, "/hosts/worker-0"), "CPU 100 % of 32 CPUs", "Memory 63 % 40 GiB of 64 GiB", "I/O delay 1.2 %",
		"Load average 6.84 5 min: 7.10 15 min: 9.32", "Uptime 9 d 15 h since 10 Dec")
	contains(t, textOf(broken(), "/"), "2 of 3 1 offline", "worker-1 worker offline 2 alarms seen 26 min ago")
}

// TestUsageOnAStandby shows the memory, which is in the hosts' records, and links to the rest.
func TestUsageOnAStandby(t *testing.T) {
	h := healthy()
	h.answers["GET /v1/usage"] = &api.Problem{Kind: api.Misdirected, Controller: "https://10.77.0.3:7443"}
	for _, path := range []string{"/", "/hosts/worker-0"} {
		page := ask(h, path).Body.String()
		contains(t, page, "62 %", `href="https://10.77.0.3:7443`+path+`"`)
		if strings.Contains(page, `"failed"`) {
			t.Errorf("a panel of %s fails: %s", path, page)
		}
	}
}

// TestHeadlineAgreesWithServices has sites with a major alarm, and without any.
func TestHeadlineAgreesWithServices(t *testing.T) {
	for _, c := range []struct {
		components []api.Component
		alarm      bool
		want       string
	}{
		{nil, true, "1 item needs attention."},
		{[]api.Component{{Name: "ceph", State: api.Ready}}, true, "Services are running. 1 item needs attention."},
		{[]api.Component{{Name: "ceph", State: api.Failed}}, true, "Ceph is down. 1 item needs attention."},
		{[]api.Component{{Name: "ceph", State: api.Starting}}, false, "Ceph is starting."},
	} {
		host := machine("controller-0", "controller", 3)
		alarms := []*api.Alarm{}
		host.Components = c.components
		if c.alarm {
			alarms = append(alarms, alarm("a", "disk-failing", "Disk", api.Major, host, "", "worn", "", time.Hour))
		}
		contains(t, ask(site([]*api.Host{host}, alarms, nil), "/").Body.String(), ">"+c.want+"</h1>")
	}
}
