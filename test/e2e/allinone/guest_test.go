package allinone

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"
)

const floatingIP = "10.78.0.210"

// fetchCredentials writes the client's environment. The client gets the VM's time of day: by the real time each token
// has expired, and it would log in again for every request.
func (s site) fetchCredentials(ctx context.Context) error {
	now, err := s.Number(ctx, "date +%s")
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "openstack", "credentials", s.Path("access", "cloud")); err != nil {
		return err
	}
	_, err = s.Client(ctx, fmt.Sprintf(`cp /usr/lib/*/faketime/libfaketime.so.1 .
		echo export LD_PRELOAD=./libfaketime.so.1 FAKETIME=%+d NO_FAKE_STAT=1 >>cloud/openrc`,
		int64(now)-time.Now().Unix()))
	return err
}

// openstack runs the stock client outside the VM, and returns its output.
func (s site) openstack(ctx context.Context, command string) (string, error) {
	cmd, err := s.Stock(ctx, "sh", "-ec", ". cloud/openrc; OS_CACERT=cloud/ca.crt exec openstack "+command)
	if err != nil {
		return "", err
	}
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := s.Run(cmd); err != nil {
		return "", fmt.Errorf("openstack %s: %w: %s%s", command, err, &stdout, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// uploadImage uploads an image of a format, which is also its name, and returns its ID.
func (s site) uploadImage(ctx context.Context, format string, content []byte, flags string) (string, error) {
	if err := os.WriteFile(s.Path("access", format), content, 0o644); err != nil {
		return "", err
	}
	return s.openstack(ctx, fmt.Sprintf("image create %s --disk-format %[1]s --file %[1]s -f value -c id %s", format,
		flags))
}

func (s site) uploadGuest(ctx context.Context) error {
	kernel, initrd, err := s.Guest(ctx)
	if err == nil {
		initrd, err = s.WithPowerButton(ctx, initrd)
	}
	if err != nil {
		return err
	}
	if err := s.fetchCredentials(ctx); err != nil {
		return err
	}
	kernelID, err := s.uploadImage(ctx, "aki", kernel, "--container-format aki")
	if err != nil {
		return err
	}
	initrdID, err := s.uploadImage(ctx, "ari", initrd, "--container-format ari")
	if err != nil {
		return err
	}
	_, err = s.uploadImage(ctx, "raw", make([]byte, 1<<20), fmt.Sprintf("--property kernel_id=%s "+
		"--property ramdisk_id=%s --property os_command_line='console=ttyS0 quiet'", kernelID, initrdID))
	return err
}

func (s site) startGuest(ctx context.Context) error {
	if err := s.uploadGuest(ctx); err != nil {
		return err
	}
	for _, command := range []string{
		"security group create web",
		"security group rule create web --protocol tcp --dst-port 80",
		"port create guest --network inner --security-group web",
		"floating ip create outside --port guest --floating-ip-address " + floatingIP,
		"server create guest --flavor guest --image raw --boot-from-volume 1 --port guest",
	} {
		if _, err := s.openstack(ctx, command); err != nil {
			return err
		}
	}
	return nil
}

// reachGuest returns the step that waits for the guest. Its name comes from the metadata service, and its volume counts
// its boots.
func (s site) reachGuest(boots int) func(context.Context) error {
	client := http.Client{
		Timeout: 30 * time.Second, Transport: &http.Transport{DialContext: s.Dial, DisableKeepAlives: true},
	}
	return func(ctx context.Context) error {
		var body []byte
		err := s.Poll(ctx, 5*time.Second, func() error {
			response, err := client.Get("http://" + floatingIP)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			body, err = io.ReadAll(response.Body)
			return err
		})
		got := string(body)
		start := fmt.Sprintln(", start", boots)
		if err == nil && (!strings.HasPrefix(got, "guest at 192.168.7.") || !strings.HasSuffix(got, start)) {
			err = fmt.Errorf("the guest responds %q, want its name and start %d", got, boots)
		}
		return err
	}
}

func (s site) checkGuestPath(ctx context.Context) error {
	var failures []error
	for _, check := range []string{
		`ls -l /proc/$qemu/fd | grep -q kvm-vcpu`,
		`ls -l /proc/$qemu/fd | grep -q /dev/vhost-net`,
		`grep -q '"driver":"rbd"' /proc/$qemu/cmdline`,
		`ip -brief link show master ovs-system | grep -q ^tap`,
	} {
		failures = append(failures, s.Script(ctx, s.Controller, "qemu=$(cat /run/libvirt/qemu/instance-*.pid); "+check))
	}
	return errors.Join(failures...)
}

// isolateGuest starts a guest on the network that shares the host's NIC, and deletes it after the checks.
func (s site) isolateGuest(ctx context.Context) error {
	for _, command := range []string{
		"port create plain --network lan --no-fixed-ip",
		"server create plain --flavor guest --image raw --port plain",
	} {
		if _, err := s.openstack(ctx, command); err != nil {
			return err
		}
	}
	var address string
	err := s.Poll(ctx, 5*time.Second, func() error {
		log, err := s.Exec(ctx, s.Controller, "grep -ahs 'guest: I am' /var/lib/nova/instances/*/console.log")
		_, rest, found := strings.Cut(log, "guest: I am unnamed at ")
		address, _, _ = strings.Cut(rest, ",")
		if err == nil && !found {
			return errors.New("the guest has no lease")
		}
		return err
	})
	if err != nil {
		return err
	}
	isolationErr := s.CheckGuestIsolation(ctx, address)
	_, err = s.openstack(ctx, "server delete plain --wait")
	return errors.Join(isolationErr, err)
}
