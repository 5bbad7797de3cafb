package hypervisor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/images/sleep"
)

// libvirt runs a hook before each start of a VM, whoever requests it. The hook asks the daemon, which claims the VM
// from the site ([openstack.Grant]). libvirt has locked the domain meanwhile, so nothing here may call libvirt.

const (
	hookScript = "etc/libvirt/hooks/qemu"
	hookSocket = deployment.RunDir + "/hook/socket"
	// startingDir has a file with the ID of each VM that has passed the hook, under the name of its domain. It covers
	// the time until libvirt lists the VM as running.
	startingDir = deployment.RunDir + "/hook/starting"

	startWait    = 90 * time.Second // time for the site to respond, and for another host to release the VM
	claimTimeout = 10 * time.Second
	startExpiry  = 10 * time.Minute // lifetime of a file in startingDir, which a crash of libvirtd can leave
	// arrivalExpiry limits the time between the two calls for an incoming migration. If it fails in between, libvirt
	// does not report that.
	arrivalExpiry = 20 * time.Second
)

func hookFile(p *deployment.Plan) component.File {
	starts := `migrate | prepare) exec /usr/bin/roostd vm-hook "$2" ;;`
	if p.CephGeneration > 0 { // libvirt uses the XML that the hook prints for these operations; see ceph_user.go
		rename := `sed -E "s/` + diskAuth.String() + "/" + currentAuth(p) + `/g"`
		starts = lines("migrate) xml=$("+rename+")",
			`  printf %s "$xml" | /usr/bin/roostd vm-hook migrate && printf %s "$xml" ;;`,
			"restore) exec "+rename+" ;;") + "prepare) exec /usr/bin/roostd vm-hook prepare ;;"
	}
	return component.File{Path: hookScript, Mode: 0o755, Text: lines("#!/bin/sh", "case $2 in", starts,
		`release) /usr/bin/roostd vm-hook release`,
		`  exec rm -f "/`+startingDir+`/$1" ;;`, "esac")}
}

// Hook passes an operation of libvirt and the XML of its domain to the daemon. It returns nil if libvirt may proceed.
func Hook(ctx context.Context, root, operation string, domain io.Reader) error {
	text, err := io.ReadAll(domain)
	if err != nil {
		return fmt.Errorf("cannot start the VM: cannot read its definition: %w", err)
	}
	wait := startWait / 2 // the daemon may be restarting
	if operation == "release" {
		wait = 0 // the host may be shutting down
	}
	response, err := askDaemon(ctx, filepath.Join("/", root, hookSocket), operation+"\n"+string(text), wait)
	if err != nil {
		return fmt.Errorf("cannot start the VM: %w", err)
	}
	encoded, granted := strings.CutPrefix(response, "OK")
	if !granted {
		return errors.New(response)
	}
	// The daemon's sandbox excludes libvirt's files. libvirt gives them to the users of QEMU and swtpm.
	var files map[string][]byte
	err = json.Unmarshal([]byte(encoded), &files)
	for path, content := range files {
		err = errors.Join(err, component.File{Path: path, Mode: 0o600, Text: string(content)}.Write(root))
	}
	if err != nil {
		return fmt.Errorf("cannot start the VM: cannot restore its UEFI variables or its TPM: %w", err)
	}
	return nil
}

// askDaemon returns the response to a request. wait is the time that the daemon has to open its socket.
func askDaemon(ctx context.Context, socket, request string, wait time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*startWait)
	defer cancel()
	conn, err := net.Dial("unix", socket)
	for end := time.Now().Add(wait); err != nil && time.Now().Before(end) && sleep.For(ctx, time.Second); {
		conn, err = net.Dial("unix", socket)
	}
	if err != nil {
		return "", fmt.Errorf("roostd does not run on its host: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_, err = io.WriteString(conn, request)
	var response []byte
	if err = cmp.Or(err, conn.(*net.UnixConn).CloseWrite()); err == nil {
		response, err = io.ReadAll(conn)
	}
	if err != nil || len(response) == 0 {
		return "", fmt.Errorf("roostd has not responded: %w", cmp.Or(err, io.EOF))
	}
	return string(response), nil
}

// listenForHook opens the socket, in a directory that only root can enter.
func (a *Agent) listenForHook() (net.Listener, error) {
	path := filepath.Join("/", a.Root, hookSocket)
	if err := errors.Join(os.MkdirAll(filepath.Join("/", a.Root, deployment.RunDir), 0o755),
		os.MkdirAll(filepath.Dir(path), 0o700), os.RemoveAll(path)); err != nil {
		return nil, fmt.Errorf("cannot listen for libvirt's hook: %w", err)
	}
	return net.Listen("unix", path)
}

// serveHook responds to the hook until ctx ends.
func (a *Agent) serveHook(ctx context.Context, listener net.Listener) {
	var calls sync.WaitGroup
	defer calls.Wait()
	context.AfterFunc(ctx, func() { listener.Close() })
	for ctx.Err() == nil {
		conn, err := listener.Accept()
		if err != nil {
			sleep.For(ctx, time.Second)
			continue
		}
		calls.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			request, err := io.ReadAll(io.LimitReader(conn, 16<<20))
			var files map[string][]byte
			if operation, domain, _ := strings.Cut(string(request), "\n"); err == nil {
				files, err = a.hook(ctx, operation, domain)
			}
			encoded, _ := json.Marshal(files) // only bytes
			response := "OK" + string(encoded)
			if err != nil {
				response = "cannot start the VM: " + err.Error()
			}
			_, _ = io.WriteString(conn, response) // without it the start fails, and libvirt releases the VM
		})
	}
}

// hook decides on an operation, and returns the files of nvram.go that must replace the local ones.
func (a *Agent) hook(ctx context.Context, operation, domain string) (files map[string][]byte, err error) {
	d, err := parseDefinition(domain)
	if err != nil {
		return nil, err
	}
	if operation == "release" {
		if err := a.copyLastNVRAM(ctx, d); err != nil { // libvirt ignores the result
			ctx, cancel := context.WithTimeout(ctx, claimTimeout)
			defer cancel()
			_ = a.event(ctx, api.Warning, "UEFI variables or TPM not copied", err.Error())
		}
		return nil, nil
	}
	incoming := a.noteArrival(d.ID, operation == "migrate")
	if operation == "migrate" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	prepare := func() (err error) {
		if err = a.take(ctx, d, incoming); err != nil || incoming { // a migration includes the files
			return err
		}
		files, err = a.loadNVRAM(ctx, d)
		if err != nil {
			return err
		}
		return a.reconnectTaps(ctx, d)
	}
	err = prepare()
	for err != nil && sleep.For(ctx, time.Second) {
		if next := prepare(); next == nil || ctx.Err() == nil {
			err = next
		}
	}
	return files, err
}

// noteArrival records whether the next start of a VM is an incoming migration, and returns what was recorded before.
func (a *Agent) noteArrival(id string, arriving bool) (before bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	since, found := a.vms.arriving[id]
	delete(a.vms.arriving, id)
	if arriving {
		if a.vms.arriving == nil {
			a.vms.arriving = map[string]time.Time{}
		}
		a.vms.arriving[id] = a.Now()
	}
	return found && a.Now().Sub(since).Abs() < arrivalExpiry
}

// isShared reports whether another host could run a VM from the same disks.
func (a *Agent) isShared(d *definition) bool {
	return len(d.images()) > 0 && a.CurrentPlacement().Cloud.HasCeph()
}

// take makes this host a holder of a VM, or returns why the VM must not start now.
func (a *Agent) take(ctx context.Context, d *definition, incoming bool) error {
	if a.isShared(d) && !incoming {
		if err := a.isClosedElsewhere(ctx, d); err != nil {
			return err
		}
	}
	a.vms.claiming.Lock()
	defer a.vms.claiming.Unlock()
	if a.isShared(d) {
		if _, err := a.sendClaim(ctx, api.Claim{Start: d.ID, Incoming: incoming}); err != nil {
			return err
		}
	}
	return component.File{Path: startingDir + "/" + filepath.Base(d.Name), Mode: 0o600, Text: d.ID}.Write(a.Root)
}

// isClosedElsewhere returns nil if no other host has a disk of a VM open. That finds the VMs of which the site has no
// record, as after a restore of the site. A crashed QEMU of this host stays listed a while.
func (a *Agent) isClosedElsewhere(ctx context.Context, d *definition) error {
	r := &deployment.Reconciler{Part: &a.Part, User: "nova"}
	for _, image := range d.images() {
		var status struct{ Watchers []struct{ Address string } }
		out, err := r.RBD(ctx, "status", image)
		if err == nil {
			err = json.Unmarshal(out, &status)
		}
		if err != nil {
			return fmt.Errorf("cannot check its disk in Ceph: %w", err)
		}
		for _, w := range status.Watchers {
			endpoint, _, _ := strings.Cut(w.Address, "/")
			client, _ := netip.ParseAddrPort(endpoint) // one that is invalid counts as another host's
			if !slices.Contains(a.Machine.Addresses(), client.Addr().String()) {
				return fmt.Errorf("%w, from %s; roost alarm list shows VMs on the wrong host", deployment.ErrDiskOpen,
					w.Address)
			}
		}
	}
	return nil
}

// reportVMs sends the VMs that this host holds, and returns the stopped ones that the site confirms as its own.
func (a *Agent) reportVMs(ctx context.Context) (own []string, err error) {
	a.vms.claiming.Lock()
	defer a.vms.claiming.Unlock()
	return a.sendClaim(ctx, api.Claim{})
}

// sendClaim completes a claim and sends it. The caller holds the mutex claiming.
func (a *Agent) sendClaim(ctx context.Context, c api.Claim) (own []string, err error) {
	var now unix.Timespec // unlike a counter, it continues after a restart of the daemon
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		return nil, fmt.Errorf("cannot read the clock: %w", err)
	}
	a.vms.serial = max(a.vms.serial+1, now.Nano()/1000)
	restored, _ := a.Keys.Read(restoredFile) // it is missing until the first restore
	c.BootID = a.BootID
	c.Serial = a.vms.serial
	c.Restored = string(restored)
	c.Resume = a.roster().resumable()
	c.Held, err = a.held()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	switch result, err := a.Claim(ctx, c); {
	case err != nil:
		return nil, fmt.Errorf("the site has not confirmed the VMs of %s; see roost site status: %w", a.Node, err)
	case result.Refusal != "":
		return nil, result.RefusalCode.Wrap(errors.New(result.Refusal))
	default:
		return result.Own, nil
	}
}

// held returns the IDs of the VMs that are starting or running. It reads them in that order, so that it misses none.
func (a *Agent) held() (ids []string, err error) {
	files, _ := filepath.Glob(filepath.Join("/", a.Root, startingDir, "*")) // the pattern is well-formed
	for _, file := range files {
		id, readErr := os.ReadFile(file)
		info, statErr := os.Stat(file)
		switch err := cmp.Or(readErr, statErr); {
		case os.IsNotExist(err):
		case err != nil:
			return nil, fmt.Errorf("cannot list starting virtual machines: %w", err)
		case time.Since(info.ModTime()) < startExpiry:
			ids = append(ids, string(id))
		}
	}
	running, err := a.guests()
	for _, g := range running {
		ids = append(ids, g.id)
	}
	return ids, err
}
