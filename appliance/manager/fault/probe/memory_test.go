package probe

import (
	"testing"
	"time"

	"roost/appliance/spec"
)

func TestMemoryShort(t *testing.T) {
	for name, test := range map[string]struct{ info, want string }{
		"plenty": {"MemTotal: 8000000 kB\nMemAvailable: 4000000 kB\n", ""},
		"short": {
			"MemTotal: 8000000 kB\nMemAvailable: 640000 kB\n",
			"major memory-short: worker-0: 8 % of memory is available",
		},
		"nearly none": {
			"MemTotal: 8000000 kB\nMemAvailable: 160000 kB\n",
			"critical memory-short: worker-0: 2 % of memory is available",
		},
		"huge pages":  {"MemTotal: 64000000 kB\nMemAvailable: 4000000 kB\nHugetlb: 56000000 kB\n", ""},
		"a terabyte":  {"MemTotal: 1056000000 kB\nMemAvailable: 50000000 kB\n", ""},
		"full of VMs": {"MemTotal: 32500000 kB\nMemAvailable: 1900000 kB\n", ""},
		"overfull": {
			"MemTotal: 32500000 kB\nMemAvailable: 1500000 kB\n",
			"major memory-short: worker-0: 1.4 GiB of memory is available",
		},
		"unreadable":  {"", ""},
		"without sum": {"MemAvailable: 1 kB\n", ""},
	} {
		h := newHost(t, map[string]string{"proc/meminfo": test.info})
		h.want(name, h.after(0, h.memory), lines(test.want)...)
	}
}

// TestOwnMemoryLimit checks that a configured limit refers to the memory of the host, up to 64 GiB.
func TestOwnMemoryLimit(t *testing.T) {
	for info, want := range map[string]string{
		"MemTotal: 32000000 kB\nMemAvailable: 4800000 kB\n":    "major memory-short: worker-0: 15 % of memory is available",
		"MemTotal: 1056000000 kB\nMemAvailable: 50000000 kB\n": "",
	} {
		h := newHost(t, map[string]string{"proc/meminfo": info})
		h.config.Alarms = spec.Alarms{"memory-short": {Limit: new(20.0)}}
		h.want(info, h.after(0, h.memory), lines(want)...)
	}
}

func lines(text string) []string {
	if text == "" {
		return nil
	}
	return []string{text}
}

func TestMemoryErrors(t *testing.T) {
	const dimm = "sys/devices/system/edac/mc/mc0/dimm3/"
	h := newHost(t, map[string]string{
		dimm + "dimm_label": "CPU0/DIMM A1\n", dimm + "dimm_ce_count": "500\n", dimm + "dimm_ue_count": "0\n",
	})
	h.want("before the first look", h.after(0, h.memory))
	h.set(map[string]string{dimm + "dimm_ce_count": "580\n"})
	h.want("some", h.after(time.Hour, h.memory))
	h.set(map[string]string{dimm + "dimm_ce_count": "620\n"})
	h.want("many within a day", h.after(time.Hour, h.memory),
		"minor memory-errors module/mc0-dimm3: worker-0: memory module CPU0/DIMM A1 had about 100 errors within a day, all corrected")
	h.set(map[string]string{dimm + "dimm_ue_count": "1\n"})
	h.want("one that was not corrected", h.after(time.Hour, h.memory),
		"critical memory-errors module/mc0-dimm3: worker-0: memory module CPU0/DIMM A1 had an uncorrectable error")
	h.want("a day later", h.after(25*time.Hour, h.memory))
}

func TestHugePages(t *testing.T) {
	node := 1
	h := newHost(t, map[string]string{
		"sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages":                      "512\n",
		"sys/devices/system/node/node1/hugepages/hugepages-1048576kB/nr_hugepages":   "3\n",
		"sys/devices/system/node/node1/hugepages/hugepages-1048576kB/free_hugepages": "0\n",
	})
	h.config.HugePages = []spec.HugePages{{Size: "2Mi", Count: 512}, {Size: "1Gi", Count: 3, Node: &node}}
	h.want("all are there", h.after(0, h.memory))
	h.config.HugePages[1].Count = 4
	h.want("one is missing", h.after(0, h.memory),
		"minor memory-pages-missing: worker-0: only 3 of 4 huge pages of 1Gi on NUMA node 1 are allocated")
}

// TestUnattributedMemoryErrors checks the errors that EDAC counts only for the memory controller.
func TestUnattributedMemoryErrors(t *testing.T) {
	const edac = "sys/devices/system/edac/mc/"
	h := newHost(t, map[string]string{
		edac + "mc0/ce_noinfo_count": "0", edac + "mc0/ue_noinfo_count": "0", edac + "mc0/dimm0/dimm_ce_count": "0",
		edac + "mc1/ce_noinfo_count": "0", edac + "mc1/ue_noinfo_count": "1",
	})
	uncorrected := "critical memory-errors module/mc1: worker-0: " +
		"a module of memory controller mc1 had an uncorrectable error"
	h.want("before the daemon started", h.after(0, h.memory), uncorrected)
	h.set(map[string]string{edac + "mc0/ce_noinfo_count": "200"})
	h.want("corrected errors", h.after(time.Hour, h.memory), uncorrected, "minor memory-errors module/mc0: worker-0: "+
		"a module of memory controller mc0 had about 200 errors within a day, all corrected")
	h.want("a day later", h.after(25*time.Hour, h.memory))
}
