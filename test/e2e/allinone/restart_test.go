package allinone

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"time"

	"roost/appliance/api"
)

// update changes the kernel. The pod friend-0 mounts the directory that release 2 declares as restored by a rollback.
func (s site) update() {
	s.Build("2", "all-in-one-kernel")
	s.Step("push release 2", func(ctx context.Context) error { return s.Publish(ctx, "2") })
	s.Step("update to it", s.restart("2", func(ctx context.Context) error {
		if err := s.inPod(ctx, "friend-0", "uname -r >/judge/kernel", ""); err != nil {
			return err
		}
		if err := s.inPod(ctx, "keeper-0", "echo updated >/data/file", ""); err != nil {
			return err
		}
		return s.Roost(ctx, "update", "start", s.Digest("2"), "--wait")
	}))
	s.checkWorkloads(2, "updated")
	s.Step("the host runs another kernel", func(ctx context.Context) error {
		return s.inPod(ctx, "friend-0", "uname -r >>/judge/kernel; uniq /judge/kernel | wc -l", "2")
	})
}

func (s site) rollBack() {
	s.Step("roll back while a pod has unsynced writes", s.restart("1", func(ctx context.Context) error {
		if err := s.Script(ctx, s.Controller, stopWriteback); err != nil {
			return err
		}
		if err := s.inPod(ctx, "keeper-0", "echo cached >>/data/file", ""); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "rollback", host)
	}))
	s.checkWorkloads(3, "updated cached")
	s.Step("the first kernel runs, and the declared state is restored", func(ctx context.Context) error {
		return s.inPod(ctx, "friend-0", "uname -r | diff - /judge/kernel", "")
	})
}

func (s site) cutPower() {
	s.Step("cut the power after a pod has synced its volume", s.restart("1", func(ctx context.Context) error {
		if err := s.inPod(ctx, "keeper-0", "echo synced >>/data/file; sync -f /data", ""); err != nil {
			return err
		}
		if err := s.Controller.PowerOff(); err != nil {
			return err
		}
		return s.Controller.PowerOn(ctx)
	}))
	s.checkWorkloads(4, "updated cached synced")
}

func (s site) shutDown() {
	s.Step("site verify passes on real firmware, KVM and krbd", func(ctx context.Context) error {
		want := map[string]api.CheckStatus{}
		for _, check := range []string{"firmware", "kvm", "watchdog", "volume", "pod", "vm"} {
			want[host+" "+check] = api.CheckPassed
		}
		_, err := s.Verify(ctx, want)
		return err
	})
	s.Step("the shared volume is deleted with its claim", s.deleteShared)
	s.Step("a second disk becomes an encrypted OSD", s.addDisk)
	s.Step("the power button shuts the host down while a pod has unsynced writes", s.pressPowerButton)
	s.Step("both OSDs are unlocked in the next boot", func(ctx context.Context) error {
		if err := s.Controller.PowerOn(ctx); err != nil {
			return err
		}
		return s.awaitTwoOSDs(ctx)
	})
	s.Step("the volume has the unsynced writes", func(ctx context.Context) error {
		if err := s.awaitPod(ctx, "keeper-0"); err != nil {
			return err
		}
		return s.inPod(ctx, "keeper-0", "seq 2000000 | cmp - /data/large", "")
	})
	s.checkLimits()
}

// awaitPod waits until a pod runs. Its status can still be that of the previous boot.
func (s site) awaitPod(ctx context.Context, pod string) error {
	return s.Poll(ctx, 15*time.Second, func() error { return s.inPod(ctx, pod, "true", "") })
}

const stopWriteback = "sysctl vm.dirty_writeback_centisecs=0"

// pressPowerButton checks that the host powers off, and that the kernel reports no failed write to the volume.
func (s site) pressPowerButton(ctx context.Context) error {
	_, err := s.AwaitHost(ctx, host, ready) // the memory for a new OSD restarts the kubelet
	if err != nil {
		return err
	}
	if err := s.awaitPod(ctx, "keeper-0"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, stopWriteback); err != nil {
		return err
	}
	if err := s.inPod(ctx, "keeper-0", "seq 2000000 >/data/large", ""); err != nil {
		return err
	}
	if err := s.Controller.Shutdown(ctx); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		if s.Controller.Running() {
			return errors.New("the host is still on")
		}
		return nil
	}); err != nil {
		return err
	}
	console, err := os.ReadFile(s.Controller.ConsoleLog())
	failure := regexp.MustCompile(`.*(I/O error|EXT4-fs error|Failed to unmount|Failed unmounting|Forcibly).*`)
	if line := failure.Find(console); line != nil {
		return fmt.Errorf("the console has: %s", line)
	}
	return err
}

// restart returns the step that runs an action, after which all components must be ready in a new boot of release n.
func (s site) restart(n string, action func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		before, err := s.AwaitHost(ctx, host, ready)
		if err != nil {
			return err
		}
		if err := action(ctx); err != nil {
			return err
		}
		_, err = s.AwaitHost(ctx, host, func(h *api.Host) error {
			if h.BootID == before.BootID {
				return errors.New("it has not restarted")
			}
			if err := s.Runs(n)(h); err != nil {
				return err
			}
			return ready(h)
		})
		return err
	}
}

// checkWorkloads are the steps after a restart. lines are those in the file on the pod's volume.
func (s site) checkWorkloads(boots int, lines string) {
	s.Step("pods have their volumes, their service and its policy", func(ctx context.Context) error {
		for _, pod := range []string{"keeper-0", "writer-0", "friend-0", "stranger-0"} {
			if err := s.awaitPod(ctx, pod); err != nil {
				return err
			}
		}
		if err := s.inPod(ctx, "keeper-0", "findmnt -no SOURCE /data; cat /data/file", "/dev/rbd0 "+lines); err != nil {
			return err
		}
		if err := s.inPod(ctx, "writer-0", "cat /data/file", "first second"); err != nil {
			return err
		}
		return s.CheckWorkload(ctx)
	})
	s.Step(fmt.Sprintf("the guest responds in its boot %d", boots), s.reachGuest(boots))
	s.Step("it runs on KVM, vhost-net, the kernel's datapath and RBD", s.checkGuestPath)
}
