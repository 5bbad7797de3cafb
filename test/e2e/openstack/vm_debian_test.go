package openstack

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"roost/appliance/api"
	"roost/test/cloudimage"
	"roost/test/e2e"
)

// debianSteps create an ordinary guest on the LAN.
func (s *site) debianSteps() {
	s.T.Helper()
	var image string
	var guest *ssh.Client
	s.Step("build a cloud image of Debian", func(ctx context.Context) (err error) {
		image, err = cloudimage.Build(ctx, s.Output())
		if err != nil {
			return err
		}
		return os.WriteFile(s.Path("login.pub"), []byte(s.AuthorizedKey()), 0o644)
	})
	s.Step("one command makes a VM of it that accepts SSH", func(ctx context.Context) (err error) {
		s.AllowIdle(15 * time.Minute) // the guest is emulated
		began := time.Now()
		if err := s.verbs(ctx, "create debian --firmware uefi --tpm --cpus 1 --memory 768M --disk 2G --image "+image+
			" --ssh-key "+s.Path("login.pub")); err != nil {
			return err
		}
		guest, err = s.logIn(ctx, "debian")
		s.Figure("roost vm create with a file until SSH, emulated", e2e.Since(began))
		return err
	})
	defer func() {
		if guest != nil {
			guest.Close()
		}
	}()
	s.Step("it has UEFI, its name, and its disk's size", func(context.Context) error {
		return expect(guest, "test -d /sys/firmware/efi && hostname && lsblk -dno SIZE /dev/sda", "debian 2G")
	})
	s.Step("roost vm show has its lease from the site, and its traffic", s.checkLease)
	s.Step("its agent freezes it for a snapshot", func(ctx context.Context) error { return s.timeSnapshot(ctx, guest) })
	s.Step("its agent freezes it for a backup, and the next one reads only the changes", s.backUpDebian)
	s.Step("it seals a secret with its TPM", func(context.Context) error {
		return expect(guest, "echo sesame | sudo systemd-creds encrypt --with-key=tpm2 --tpm2-pcrs=7 - sealed", "")
	})
	s.Step("it unseals that after a stop, a resize, and a restart of its host", func(ctx context.Context) (err error) {
		s.AllowIdle(15 * time.Minute)
		for _, commands := range [][]string{
			{"vm stop debian", "vm resize debian --memory 800M --yes", "vm start debian"},
			{"host restart controller-0 --wait"},
		} {
			guest.Close()
			for _, command := range commands {
				if err := s.Roost(ctx, words(command)...); err != nil {
					return err
				}
			}
			guest, err = s.logIn(ctx, "debian")
			if err != nil {
				return err
			}
			const unseal = "sudo mkdir /run/new-boot && sudo systemd-creds decrypt sealed"
			if err := expect(guest, unseal, "sesame"); err != nil {
				return err
			}
		}
		return nil
	})
}

// expect runs a script in a guest, which must print these words.
func expect(guest *ssh.Client, script, want string) error {
	session, err := guest.NewSession()
	if err != nil {
		return err
	}
	var stderr strings.Builder
	session.Stderr = &stderr
	out, err := session.Output(script)
	if got := strings.Join(words(string(out)), " "); err != nil || got != want {
		return errors.Join(err, fmt.Errorf("the guest prints %q, want %q: %s", got, want, &stderr))
	}
	return nil
}

// logIn connects to the address that a VM has reported.
func (s *site) logIn(ctx context.Context, name string) (guest *ssh.Client, err error) {
	err = s.Poll(ctx, 5*time.Second, func() error {
		var vm api.VM
		if err := s.Query(ctx, &vm, "vm", "show", name); err != nil || len(vm.Addresses()) == 0 {
			return errors.Join(err, errors.New("the VM has no address"))
		}
		guest, err = s.SSH(ctx, cloudimage.User, vm.Addresses()[0])
		return err
	})
	return guest, err
}

// timeSnapshot records the longest time that a write of the guest takes during a snapshot.
func (s *site) timeSnapshot(ctx context.Context, guest *ssh.Client) error {
	session, err := guest.NewSession()
	if err != nil {
		return err
	}
	defer session.Close()
	in, _ := session.StdinPipe() // they fail only after the start
	out, _ := session.StdoutPipe()
	if err := session.Start(`while read -r line; do echo "$line" >written; echo; done`); err != nil {
		return err
	}
	replies := bufio.NewReader(out)
	write := func() (time.Duration, error) {
		began := time.Now()
		_, err := fmt.Fprintln(in, "record")
		_, failed := replies.ReadByte()
		return time.Since(began), errors.Join(err, failed)
	}
	if _, err := write(); err != nil { // the shell has started
		return err
	}
	taken := make(chan error, 1)
	go func() { taken <- s.verbs(ctx, "snapshot debian frozen") }()
	var longest time.Duration
	for tick := time.Tick(100 * time.Millisecond); len(taken) == 0; <-tick {
		took, err := write()
		longest = max(longest, took)
		if err != nil {
			return errors.Join(err, <-taken)
		}
	}
	s.Figure("longest write of a guest during a snapshot (target 2 s)", longest.Round(10*time.Millisecond).String())
	session, err = guest.NewSession()
	if err != nil {
		return err
	}
	if err := <-taken; err != nil {
		return err
	}
	return session.Run("sudo journalctl -b | grep guest-fsfreeze")
}
