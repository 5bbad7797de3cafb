package openstack

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/component/ceph"
	"roost/appliance/component/openstack"
	"roost/appliance/lab"
	"roost/appliance/linux"
	"roost/appliance/manager/fault/probe"
	"roost/appliance/spec"
	"roost/test/e2e"
	"roost/test/scenario/cgroup"
)

// The full host has the OSDs and the reserves of the reference site with three OSDs, and less memory for VMs, so that
// it fits into a computer of 24 GiB.
const (
	fullMemory = 19 << 10 // MiB
	fullTarget = 2 << 10  // MiB of each OSD
	fullOSDs   = 3
	fullVMs    = 3
)

// fullHost is a container with a memory limit.
type fullHost struct {
	*site
	memory    cgroup.Memory
	offered   int      // MiB that Nova offers
	network   string   // ID of the VMs' network
	addresses []string // of the VMs

	peak    int           // most MiB in use during the load, without the page cache
	slowest time.Duration // slowest block of a guest's disk
	stalled float64       // percentage of the load's time in which all tasks waited for memory
}

// TestFullHost fills a host with VMs that use all their memory and their disks.
func TestFullHost(t *testing.T) {
	h := &fullHost{}
	t.Cleanup(func() { // after the lab has been removed
		if err := h.memory.Release(); err != nil {
			t.Error(err)
		}
	})
	s := start(t, "openstack/full")
	h.site = s
	s.Build("1", "cloud-ceph")
	const size = 20 << 30 // sparse
	// The caches of OSDs grow with reads, which only one copy serves. More copies would only cost time and space.
	s.MakeSingle(lab.Spec{Disks: []int64{size, size, size}},
		s.CephFlags("--personality", "all-in-one", "--openstack", "--ceph-copies", "1")...)
	s.Step("discover and install the controller", h.install)
	s.Step("Nova offers the memory that the manual's figures are computed from", h.checkDefault)
	s.Step("the host gets a memory limit, and Nova offers what a host of that size does", h.shrink)
	s.Step("the OSDs may fill their targets with cached data", h.cacheData)
	s.Step("VMs take all that Nova offers", h.createVMs)
	s.Step("they write to all their memory", h.fillVMs)
	s.Step("they write and read their disks, and the caches of the OSDs grow", h.load)
	s.Step("no process was killed or stalled, and memory was never short", h.checkMemory)
}

func (h *fullHost) install(ctx context.Context) error {
	root, err := cgroup.Root()
	if err != nil {
		return err
	}
	h.memory, err = cgroup.StartWithMemory(filepath.Join(root, "roost-"+h.Name, h.Controller.Name), func() error {
		return h.WithSeed(ctx, func() error {
			_, err := h.PowerOnComponents(ctx, append(cloudComponents(), "ceph")...)
			return err
		})
	})
	return err
}

// offer returns the MiB that a new host with total bytes should offer to VMs.
func offer(total int64, osdMemory, overhead string) int {
	p := &api.Placement{AutoOSDMemory: true, AutoMemoryOverhead: true, CapOSDMemory: true}
	c := &spec.Config{}
	c.Ceph = &spec.Ceph{Disks: make([]spec.CephDisk, fullOSDs), OSDMemory: osdMemory}
	c.OpenStack = &spec.OpenStack{MemoryOverhead: overhead}
	host := &api.Host{Personality: "all-in-one"}
	host.Memory = total
	return openstack.Offered(host, p, c, ceph.Memory(c, p, "", true, total))
}

// awaitOffer waits until Placement, which decides whether a VM fits, has so many MiB for VMs.
func (h *fullHost) awaitOffer(ctx context.Context, want int) error {
	const providers = ":8778/resource_providers"
	c, err := h.signIn(ctx)
	if err != nil {
		return err
	}
	return h.Eventually(ctx, func() error {
		list, err := c.list(ctx, providers, "resource_providers")
		if err != nil || len(list) != 1 {
			return errors.Join(err, fmt.Errorf("the resource providers are %v", list))
		}
		var memory struct {
			Total, Reserved int
			Ratio           float64 `json:"allocation_ratio"`
		}
		err = c.get(ctx, fmt.Sprint(providers, "/", list[0]["uuid"], "/inventories/MEMORY_MB"), &memory)
		h.offered = int(float64(memory.Total-memory.Reserved) * memory.Ratio)
		if err == nil && h.offered != want {
			err = fmt.Errorf("the inventory is %+v, want %d MiB for VMs", memory, want)
		}
		return err
	})
}

func (h *fullHost) checkDefault(ctx context.Context) error {
	total, err := linux.Machine{Root: "/"}.Memory()
	if err != nil {
		return err
	}
	return h.awaitOffer(ctx, offer(total, "", ""))
}

// shrink limits the container. That still sees the memory of this computer, so Nova must withhold the difference.
func (h *fullHost) shrink(ctx context.Context) error {
	total, err := linux.Machine{Root: "/"}.Memory()
	if err != nil {
		return err
	}
	if need := int64(fullMemory + 2<<10); total>>20 < need {
		return fmt.Errorf("this computer has %d MiB of memory, and needs %d MiB", total>>20, need)
	}
	if err := h.memory.Limit(fullMemory << 20); err != nil {
		return err
	}
	target := fmt.Sprint(fullTarget, "MiB")
	want := offer(fullMemory<<20, target, "")
	if err := h.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Ceph.OSDMemory = target
		c.OpenStack.MemoryOverhead = fmt.Sprint(offer(total, target, "0MiB")-want, "MiB")
	}); err != nil {
		return err
	}
	if err := h.awaitOffer(ctx, want); err != nil {
		return err
	}
	h.Figure("memory of the host, and for VMs", fmt.Sprintf("%d MiB, %d MiB", fullMemory, h.offered))
	if _, err := h.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, cloudComponents()...)); err != nil {
		return err
	}
	return h.Eventually(ctx, func() error {
		_, err := h.Exec(ctx, h.Controller, fmt.Sprintf(`for id in $(ceph osd ls); do
			ceph tell osd.$id config get osd_memory_target | grep -w %d; done`, fullTarget<<20))
		return err
	})
}

// cacheData lets a few GiB of reads fill the OSDs. By default, most of their cache is kept for metadata, which takes
// millions of objects to fill, and the rest is divided into shards, of which a few placement groups use only some.
func (h *fullHost) cacheData(ctx context.Context) error {
	return h.Script(ctx, h.Controller, `ceph config set osd bluestore_cache_meta_ratio 0.05
		ceph config set osd bluestore_cache_kv_ratio 0.05
		ceph config set osd osd_memory_base 0
		ceph config set osd osd_memory_expected_fragmentation 0
		ceph config set osd osd_num_cache_shards 1
		systemctl restart $(ceph osd ls | sed 's/^/ceph-osd@/')`)
}

func (h *fullHost) createVMs(ctx context.Context) error {
	if err := h.prepareGuest(ctx); err != nil {
		return err
	}
	for _, line := range []string{
		fmt.Sprintf("flavor create full --vcpus 1 --disk 2 --ram %d", h.offered/fullVMs),
		fmt.Sprintf("server create full --flavor full --image guest --boot-from-volume 2 --network inner "+
			"--security-group web --min %d --max %[1]d --wait", fullVMs),
	} {
		if err := h.openstack(ctx, nil, words(line)...); err != nil {
			return err
		}
	}
	for n := range fullVMs {
		identity, err := h.awaitIdentity(ctx, fmt.Sprint("full-", n+1), 1)
		if err != nil {
			return err
		}
		h.addresses = append(h.addresses, strings.TrimSuffix(words(identity)[2], ","))
	}
	var network struct{ ID string }
	err := h.openstack(ctx, &network, "network", "show", "inner")
	h.network = network.ID
	return err
}

// askAll sends a request to all guests at once, and returns their responses.
func (h *fullHost) askAll(ctx context.Context, path string) ([]string, error) {
	const get = `import sys, http.client
c = http.client.HTTPConnection(sys.argv[1]); c.request("GET", sys.argv[2]); r = c.getresponse()
text = r.read().decode(); assert r.status == 200, text; print(text)`
	responses := make([]string, len(h.addresses))
	group, ctx := errgroup.WithContext(ctx)
	for i, address := range h.addresses {
		group.Go(func() (err error) {
			responses[i], err = h.Exec(ctx, h.Controller,
				fmt.Sprintf("ip netns exec ovnmeta-%s python3 -c '%s' %s '%s'", h.network, get, address, path))
			return err
		})
	}
	return responses, group.Wait()
}

// anonymous returns the MiB of resident anonymous memory of all processes whose names have a prefix.
func (h *fullHost) anonymous(ctx context.Context, prefix string) (int, error) {
	return h.Number(ctx, `{ cat /proc/[0-9]*/status 2>/dev/null || true; } |
		awk '$1 == "Name:" {name = $2} $1 == "RssAnon:" && name ~ /^`+prefix+`/ {t += $2} END {print int(t/1024)}'`)
}

func (h *fullHost) fillVMs(ctx context.Context) error {
	if _, err := h.askAll(ctx, "/fill"); err != nil {
		return err
	}
	resident, err := h.anonymous(ctx, "qemu-system")
	if err == nil && resident < h.offered*95/100 {
		err = fmt.Errorf("QEMU has only %d MiB for VMs of %d MiB", resident, h.offered)
	}
	return err
}

// load sweeps the disks until the OSDs have stopped growing, and measures the host meanwhile.
func (h *fullHost) load(ctx context.Context) error {
	const pressure = `sed -n 's/^full.*total=//p' /sys/fs/cgroup/memory.pressure` // microseconds
	start := time.Now()
	before, err := h.Number(ctx, pressure)
	if err != nil {
		return err
	}
	done := make(chan error)
	go func() { done <- h.growCaches(ctx) }()
	var sampleErr error
	for samples := time.Tick(200 * time.Millisecond); ; {
		select {
		case <-samples:
			used, err := h.memory.Used()
			h.peak = max(h.peak, int(used>>20))
			sampleErr = errors.Join(sampleErr, err)
		case loadErr := <-done:
			after, err := h.Number(ctx, pressure)
			h.stalled = 100 * float64(after-before) / float64(time.Since(start).Microseconds())
			return errors.Join(loadErr, sampleErr, err)
		}
	}
}

func (h *fullHost) growCaches(ctx context.Context) error {
	const (
		maxPasses = 6
		filled    = fullOSDs * fullTarget * 3 / 4 // MiB of all OSDs
		steady    = fullOSDs * 32                 // MiB of growth in a pass
	)
	idle, err := h.anonymous(ctx, "ceph-osd")
	if err != nil {
		return err
	}
	if err := h.sweep(ctx, "/sweep?first=true"); err != nil {
		return err
	}
	sizes := []int{idle}
	for pass := range maxPasses {
		if err := h.sweep(ctx, "/sweep"); err != nil {
			return err
		}
		size, err := h.anonymous(ctx, "ceph-osd")
		if err != nil {
			return err
		}
		sizes = append(sizes, size)
		if size >= filled && size-sizes[pass] < steady {
			h.Figure("MiB of all OSDs, before the load and after each pass", fmt.Sprint(sizes))
			return nil
		}
	}
	return fmt.Errorf("the OSDs have not filled their caches; their MiB were %v", sizes)
}

func (h *fullHost) sweep(ctx context.Context, path string) error {
	responses, err := h.askAll(ctx, path)
	if err != nil {
		return err
	}
	for _, response := range responses {
		milliseconds, err := strconv.Atoi(response)
		if err != nil {
			return err
		}
		h.slowest = max(h.slowest, time.Duration(milliseconds)*time.Millisecond)
	}
	return nil
}

// checkMemory applies the limit of the alarm memory-short itself, because the host's probe sees this computer. The
// limit must also hold if the OSDs reach their targets exactly.
func (h *fullHost) checkMemory(ctx context.Context) error {
	const maxStalled, diskTimeout = 5, 30 * time.Second // percent; the default of Linux for SCSI disks
	osds, osdErr := h.anonymous(ctx, "ceph-osd")
	qemu, qemuErr := h.anonymous(ctx, "qemu-system")
	kills, killsErr := h.memory.Kills()
	if err := errors.Join(osdErr, qemuErr, killsErr); err != nil {
		return err
	}
	available := fullMemory - h.peak
	atTargets := available - max(fullOSDs*fullTarget-osds, 0)
	h.Figure("resident memory of QEMU for all VMs", fmt.Sprint(qemu, " MiB"))
	h.Figure("least available memory", fmt.Sprint(available, " MiB"))
	h.Figure("the same, if the OSDs grew to their targets", fmt.Sprint(atTargets, " MiB"))
	h.Figure("time in which the host waited for memory", fmt.Sprintf("%.2f %%", h.stalled))
	h.Figure("slowest block of 1 MiB", h.slowest.String())
	short, _ := catalogue.Get("memory-short")
	base := probe.MemoryBase(linux.MemoryInfo{Total: fullMemory << 20}, nil) >> 20
	switch {
	case h.peak < osds+qemu:
		return fmt.Errorf("the limit does not cover the VMs and OSDs: its cgroup has used only %d MiB", h.peak)
	case kills > 0:
		return fmt.Errorf("the kernel has killed %d processes", kills)
	case h.stalled > maxStalled || h.slowest > diskTimeout:
		return fmt.Errorf("the host has stalled for %.1f %% of the time, and a disk for %s", h.stalled, h.slowest)
	case short.Evaluate(100*float64(atTargets)/float64(base), "") != "":
		return fmt.Errorf("%d MiB of available memory raise memory-short", atTargets)
	}
	return nil
}
