package site

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/control/seed"
	"roost/appliance/trust"
)

// TestManyMachines lets a thousand machines report at once, as after a power cut at a site: all get known, each waits
// for its grant, and one approval wakes only what it is for.
//
// It is not parallel, because it measures the memory of this process.
func TestManyMachines(t *testing.T) {
	const machines = 1000
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // the default, which make test changes
	debug.FreeOSMemory()                              // of earlier tests
	l := newLab(t)
	rootKey, err := trust.ParseKey(l.secrets.RootKey)
	if err != nil {
		t.Fatal(err)
	}
	depotDir := filepath.Join(l.dir, "depot")
	one := l.publish("oci:"+depotDir, "1.0")
	seed, err := seed.Open(t.Context(),
		seed.Config{Site: l.file, RootKey: rootKey, Dir: filepath.Join(l.dir, "seed"), Depot: depotDir,
			Release: one.Manifest.Digest, Address: l.address, Log: l.log})
	if err != nil {
		t.Fatal(err)
	}
	l.stop = l.serve(seed, l.address)
	before := resident(t)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	polls, polling := errgroup.WithContext(ctx)
	begin := time.Now()
	spent := processorTime(t)
	var reports errgroup.Group
	reports.SetLimit(64)
	var granted atomic.Int64
	for n := range machines {
		reports.Go(func() error {
			site, err := reportAs(ctx, l.machine(n+1), l.address)
			if err != nil {
				return fmt.Errorf("machine %d: %w", n+1, err)
			}
			polls.Go(func() error {
				defer site.Close()
				grant, err := site.AwaitGrant(polling, time.Minute)
				for grant == nil && err == nil { // as a machine does, for as long as it takes
					grant, err = site.AwaitGrant(polling, time.Minute)
				}
				if grant != nil {
					granted.Add(1)
					cancel() // the one that was approved has it: the others may go
				}
				if ctx.Err() != nil {
					return nil
				}
				return err
			})
			return nil
		})
	}
	if err := reports.Wait(); err != nil {
		t.Fatal(err)
	}
	took := time.Since(begin)
	after := resident(t)
	hosts, _, err := l.admin.Hosts(context.Background())
	if err != nil || len(hosts) != machines {
		t.Fatalf("the site knows %d machines of %d, %v", len(hosts), machines, err)
	}
	spent = processorTime(t) - spent
	t.Logf("%d machines in %s, %s of processor time for both sides; resident memory %d MB before, %d MB after",
		machines, took.Round(time.Millisecond), spent.Round(time.Millisecond), before>>20, after>>20)
	if after > before+500<<20 { // earlier tests leave a varying amount
		t.Errorf("both sides hold %d MB", (after-before)>>20)
	}
	if _, err := l.admin.Approve(
		context.Background(), hosts[machines/2].ID, api.Approval{Personality: "worker"},
	); err != nil {
		t.Fatal(err)
	}
	if err := polls.Wait(); err != nil {
		t.Error(err)
	}
	if granted.Load() != 1 {
		t.Errorf("%d machines got a grant", granted.Load())
	}
}

// reportAs enrolls one machine from an address of its own.
func reportAs(ctx context.Context, m *machine, address string) (*client.Client, error) {
	key, err := trust.NewKey(time.Now())
	if err != nil {
		return nil, err
	}
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(m.n>>8), byte(m.n))}}
	config := client.Config{
		URL: "https://" + address, Root: []byte(m.lab.file.Root), Certificate: key.Certificate,
		Dial: dialer.DialContext,
	}
	site, err := client.New(config)
	if err != nil {
		return nil, err
	}
	inventory, _ := m.inventory()
	e := api.Enrollment{Origin: "network", BootMAC: mac(m.n), Inventory: *inventory}
	if err := key.Requests(&e); err != nil {
		return nil, err
	}
	_, err = site.Enroll(ctx, e)
	return site, err
}

// processorTime is what this process has used of it.
func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// resident is the memory of this process in bytes.
func resident(t *testing.T) int64 {
	t.Helper()
	runtime.GC()
	return residentOf(t, os.Getpid())
}
