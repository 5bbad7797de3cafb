package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"roost/appliance/lab"
	"roost/test/cloudimage"
	"roost/test/e2e"
)

const (
	guestDataSize = 16 << 20 // several RBD objects on each disk
	tunnelPort    = "genev_sys_6081"
	overlayMTU    = 1500 - 58 // without the headers of Geneve, as OVN uses it
)

// debianGuest is a VM on the worker that runs the image of [cloudimage].
type debianGuest struct {
	guest
	image  string            // path on this computer
	volume string            // ID in cinder
	digest [sha256.Size]byte // of the data on its disks
}

func (g *debianGuest) uploadImage(ctx context.Context) error {
	file := g.Path("access", "debian.raw") // the client can read only this directory
	defer os.Remove(file)
	if err := e2e.Tool(ctx, "cp", g.image, file); err != nil {
		return err
	}
	return g.openstack(ctx, nil, "image create debian --disk-format raw --file debian.raw "+
		"--property hw_firmware_type=uefi --property hw_machine_type=q35 --property hw_qemu_guest_agent=yes")
}

// createResources creates everything that needs no hypervisor.
func (g *debianGuest) createResources(ctx context.Context) error {
	var volume struct{ ID string }
	var floating struct {
		Address string `json:"floating_ip_address"`
	}
	err := os.WriteFile(g.Path("access", "login.pub"), []byte(g.AuthorizedKey()), 0o644)
	if err == nil {
		err = g.openstack(ctx, nil, "keypair create login --public-key login.pub")
	}
	if err == nil {
		err = g.openstack(ctx, nil, "security group create ssh")
	}
	if err == nil {
		err = g.openstack(ctx, nil, "security group rule create ssh --protocol tcp --dst-port 22")
	}
	if err == nil {
		err = g.openstack(ctx, nil, "port create "+g.name+" --network inner --security-group ssh")
	}
	if err == nil {
		err = g.openstack(ctx, &floating, "floating ip create outside --port "+g.name)
	}
	if err == nil {
		err = g.openstack(ctx, &volume, "volume create data --size 1")
	}
	g.address = floating.Address
	g.volume = volume.ID
	if err != nil {
		return err
	}
	return g.awaitStatus(ctx, "volume show data", "available", "creating")
}

// awaitStatus waits until a resource has left its transitional states, and checks the resulting one.
func (g *debianGuest) awaitStatus(ctx context.Context, show, want string, transitional ...string) error {
	var resource struct {
		Status string
		Fault  any
	}
	err := g.Poll(ctx, clientInterval, func() error {
		err := g.openstack(ctx, &resource, show)
		if err == nil && slices.Contains(transitional, resource.Status) {
			err = fmt.Errorf("%s: the status is still %s", show, resource.Status)
		}
		return err
	})
	if err == nil && resource.Status != want {
		err = fmt.Errorf("%s: got %+v, want the status %s", show, resource, want)
	}
	return err
}

func (g *debianGuest) create(ctx context.Context) error {
	if err := g.awaitCompute(ctx, time.Time{}); err != nil {
		return err
	}
	if err := g.awaitNova(ctx); err != nil {
		return err
	}
	if err := g.openstack(ctx, nil, "--os-compute-api-version 2.74 server create "+g.name+
		" --flavor guest --image debian --key-name login --port "+g.name+" --host "+worker); err != nil {
		return err
	}
	return g.awaitStatus(ctx, "server show "+g.name, "ACTIVE", "BUILD")
}

// checkAcceleration checks that the worker has one QEMU process, with a vCPU of KVM and a thread of vhost-net.
func (g *debianGuest) checkAcceleration(ctx context.Context) error {
	out, err := g.Exec(ctx, g.Worker, `set -- $(grep -sl ^qemu-system /proc/[0-9]*/comm); echo "processes: $#."
		cd "${1%/comm}"; cat task/*/comm || true; ls -l fd || true`) // threads and descriptors come and go
	if err != nil {
		return err
	}
	return containsAll(out, "processes: 1.", "/dev/kvm", "kvm-vcpu:0", "/dev/vhost-net", "\nvhost-")
}

var consoleControl = regexp.MustCompile(`\x1b(\[[0-9;?=!]*)?[A-Za-z]`)

// awaitBoot shows the guest's console until it has a login prompt. The log is from an earlier boot until QEMU starts.
func (g *debianGuest) awaitBoot(ctx context.Context) error {
	shown := ""
	crashed := false
	err := g.Poll(ctx, clientInterval, func() error {
		console, err := os.ReadFile(g.Worker.ConsoleLog())
		crashed = strings.Contains(string(console), "Kernel panic")
		if crashed || err != nil {
			return err // each restart would count as progress
		}
		log, err := g.Exec(ctx, g.Worker,
			"test -e /run/libvirt/qemu/instance-*.pid; cat /var/lib/nova/instances/*/console.log")
		if err != nil {
			return err
		}
		for line := range strings.Lines(consoleControl.ReplaceAllString(strings.TrimPrefix(log, shown), "")) {
			line = strings.TrimSpace(line)
			if line != "" {
				line = line[strings.LastIndexByte(line, '\r')+1:] // as a terminal shows it
				g.Progress(digits.ReplaceAllString(line, "#"))
				fmt.Fprintf(g.Out, "      | %.200s\n", line)
			}
		}
		shown = log
		if !strings.Contains(log, "login:") {
			return errors.New("the guest's console has no login prompt")
		}
		return nil
	})
	if crashed {
		return errors.New("the hypervisor's kernel has panicked; see its console")
	}
	return err
}

// run runs a script in the guest, and returns its output.
func (g *debianGuest) run(ctx context.Context, input []byte, script string) (string, error) {
	client, err := g.SSH(ctx, cloudimage.User, g.address)
	if err != nil {
		return "", err
	}
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	session, err := client.NewSession()
	if err != nil {
		return "", err
	}
	var stderr bytes.Buffer
	session.Stdin = bytes.NewReader(input)
	session.Stderr = &stderr
	out, err := session.Output("set -e\n" + script)
	g.Progress(script)
	if err != nil {
		return "", fmt.Errorf("in the guest: %s: %w: %.1000q %s", script, err, out, &stderr)
	}
	return string(out), nil
}

// expect runs a script in the guest, whose output must contain each of the texts.
func (g *debianGuest) expect(ctx context.Context, script string, texts ...string) error {
	out, err := g.run(ctx, nil, script)
	if err != nil {
		return err
	}
	return containsAll(out, texts...)
}

// awaitLogin waits for sshd, which may start after the login prompt.
func (g *debianGuest) awaitLogin(ctx context.Context) error {
	if err := g.Poll(ctx, clientInterval, func() error {
		conn, err := g.Dial(ctx, "tcp", g.address+":22")
		if err != nil {
			return err
		}
		return conn.Close()
	}); err != nil {
		return err
	}
	return g.expect(ctx, "cat /var/lib/cloud/instance/datasource", "DataSourceOpenStack")
}

func (g *debianGuest) checkFirmware(ctx context.Context) error {
	return g.expect(ctx, "ls /sys/firmware/efi; cat /proc/cmdline", "efivars", "BOOT_IMAGE=")
}

// awaitAgent asks the agent for the host name, which cloud-init has set. The agent may start after sshd.
func (g *debianGuest) awaitAgent(ctx context.Context) error {
	return g.Poll(ctx, clientInterval, func() error {
		out, err := g.virsh(ctx, "guestinfo --hostname")
		if err != nil {
			return err
		}
		return containsAll(out, g.name)
	})
}

// virsh runs a libvirt command for the worker's only domain.
func (g *debianGuest) virsh(ctx context.Context, command string) (string, error) {
	return g.Exec(ctx, g.Worker,
		"virsh --connect qemu:///system "+command+" --domain $(basename /run/libvirt/qemu/instance-*.pid .pid)")
}

func (g *debianGuest) resolve(ctx context.Context) error {
	return g.expect(ctx, "grep ^nameserver /etc/resolv.conf; RES_OPTIONS=timeout:30 getent ahostsv4 "+recordName,
		recordAddress)
}

// pingFullSize sends packets of the guest's MTU, which must not be fragmented, to the physical network.
func (g *debianGuest) pingFullSize(ctx context.Context) error {
	const count, payload = 50, overlayMTU - 28
	return g.tunneled(ctx, count*payload, func() error {
		script := fmt.Sprintf("ip link; sudo ping -nq -M do -s %d -c %d -i 0.2 -w 120 %s",
			payload, count, lab.SecondGateway)
		return g.expect(ctx, script, fmt.Sprint("mtu ", overlayMTU))
	})
}

// transfer has the guest echo random data, which needs segmentation and checksum offloads to work in the tunnel.
func (g *debianGuest) transfer(ctx context.Context) error {
	data := randomBytes(8 << 20)
	return g.tunneled(ctx, len(data), func() error {
		out, err := g.run(ctx, data, "cat")
		if err == nil && out != string(data) {
			err = fmt.Errorf("sent %d bytes, and received %d different ones", len(data), len(out))
		}
		return err
	})
}

// tunneled checks that the worker's Geneve device carries at least size bytes in each direction during an action.
func (g *debianGuest) tunneled(ctx context.Context, size int, action func() error) error {
	var before, after [2]int
	count := func(into *[2]int) error {
		out, err := g.Exec(ctx, g.Worker, "cd /sys/class/net/"+tunnelPort+"/statistics; cat rx_bytes tx_bytes")
		if err == nil {
			_, err = fmt.Sscan(out, &into[0], &into[1])
		}
		return err
	}
	if err := count(&before); err != nil {
		return err
	}
	if err := action(); err != nil {
		return err
	}
	if err := count(&after); err != nil {
		return err
	}
	if received, sent := after[0]-before[0], after[1]-before[1]; min(received, sent) < size {
		return fmt.Errorf("the tunnel has received %d bytes and sent %d, want at least %d each", received, sent, size)
	}
	return nil
}

// device returns the volume's path in the guest. The serial number of a virtio disk has 20 characters.
func (g *debianGuest) device() string { return fmt.Sprintf("/dev/disk/by-id/virtio-%.20s", g.volume) }

func (g *debianGuest) attachVolume(ctx context.Context) error {
	if err := g.openstack(ctx, nil, "server add volume "+g.name+" data"); err != nil {
		return err
	}
	if err := g.awaitStatus(ctx, "volume show data", "in-use", "reserved", "attaching"); err != nil {
		return err
	}
	return g.expect(ctx, "sudo udevadm wait --timeout 300 "+g.device())
}

func (g *debianGuest) checkDisks(ctx context.Context) error {
	type source struct {
		Protocol string `xml:"protocol,attr"`
	}
	var domain struct {
		Disks []source `xml:"devices>disk>source"`
	}
	out, err := g.virsh(ctx, "dumpxml")
	if err == nil {
		err = xml.Unmarshal([]byte(out), &domain)
	}
	if err == nil && !slices.Equal(domain.Disks, []source{{"rbd"}, {"rbd"}}) {
		err = fmt.Errorf("the disks have the protocols %q, want rbd twice", domain.Disks)
	}
	return err
}

// writeData writes the same random data to a file on the root disk, and to the volume.
func (g *debianGuest) writeData(ctx context.Context) error {
	data := randomBytes(guestDataSize)
	g.digest = sha256.Sum256(data)
	_, err := g.run(ctx, data, "cat >data; sudo dd if=data of="+g.device()+" bs=1M conv=fsync; sync")
	return err
}

func (g *debianGuest) checkData(ctx context.Context) error {
	return g.expect(ctx, fmt.Sprintf("sudo head -c %d %s | sha256sum - data", guestDataSize, g.device()),
		fmt.Sprintf("%x  -", g.digest), fmt.Sprintf("%x  data", g.digest))
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	rand.Read(data)
	return data
}
