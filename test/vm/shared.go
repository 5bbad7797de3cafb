package vm

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"roost/test/lab"
)

// sharedPhases have two pods write to one volume in the file system of Ceph. A virtual machine mounts it with its
// kernel's client, as hosts do. This computer's kernel may have none, so a container has ceph-fuse in its place.
func (j *Journey) sharedPhases() []phase {
	list := []phase{
		{"two pods write to one file", j.shareVolume},
		{"the volume grows while both have it", j.growShared},
		{"the volume goes with its claim, and all that was in it", j.dropShared},
	}
	if j.machine {
		return list
	}
	return append([]phase{{"the container gets ceph-fuse", j.lendFuse}}, list...)
}

// kernelClientPhases are the least that shows sharedPhases in a virtual machine: one disk, and one boot.
func (j *Journey) kernelClientPhases() []phase {
	host := lab.Spec{Disks: []int64{10 << 30}, Memory: 6 << 30}
	flags := []string{"--kubernetes", "--ceph", j.disk(1), "--ceph-copies", "1", "--ceph-files"}
	return append([]phase{
		{"build the release kubernetes-ceph", j.buildShipped("kubernetes-ceph")},
		{"make the site and a lab of one machine", j.makeSingle(host, flags...)},
		{"discover and install the controller", j.bringUp(j.patience(5*time.Minute), "ceph", "kubernetes")},
	}, j.sharedPhases()...)
}

// lendFuse puts this computer's ceph-fuse in the place of the container's mount.ceph until the container's power goes.
//
// It runs in a scope of its own, for it has to outlive the driver that starts it. It remounts what it has mounted, and
// aborts when it cannot; the kernel refuses that where mount uses the new system calls (util-linux 2.39 and later).
func (j *Journey) lendFuse(ctx context.Context) error {
	const pack = `
		program=$(command -v ceph-fuse)
		tar --create --dereference --transform 's,.*/,,' --absolute-names "$program" $(ldd "$program" | grep -o '/[^ ]*')`
	const unpack = `
		mkdir -p ` + judge + `/fuse
		tar --extract --directory ` + judge + `/fuse
		cat >` + judge + `/mount.ceph <<-'end'
			#!/bin/sh
			cd ` + judge + `/fuse
			exec systemd-run --quiet --scope --setenv=LIBMOUNT_FORCE_MOUNT2=always \
				./ld-linux-x86-64.so.2 --library-path . ./ceph-fuse --conf /var/lib/roost/kubernetes/ceph.conf \
				--id "${1%%@*}" --keyring "$CEPH_KEYRING" --client_mountpoint "${1#*=}" "$2" -o "fsname=$1"
		end
		chmod +x ` + judge + `/mount.ceph
		mount --bind ` + judge + `/mount.ceph /usr/sbin/mount.ceph`
	program, err := exec.CommandContext(ctx, "sh", "-ec", pack).Output()
	if err != nil {
		return fmt.Errorf("cannot pack ceph-fuse, which make soak installs: %w", err)
	}
	cmd, err := j.controller.Command(ctx, "sh", "-ec", unpack)
	if err != nil {
		return err
	}
	cmd.Stdin = strings.NewReader(string(program))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot give the container ceph-fuse: %w: %s", err, out)
	}
	return nil
}

// writer runs a shell command in one of the two pods that have the volume.
func (j *Journey) writer(ctx context.Context, n int, script string) (string, error) {
	return j.kubectl(ctx, "", "exec", fmt.Sprintf("writer-%d", n), "--", "/usr/bin/bash", "-ec", script)
}

// shareVolume has each pod add a line, and read those of both. The driver restarts in between: in a container, where
// the test may tell it to.
func (j *Journey) shareVolume(ctx context.Context) error {
	if err := j.apply(ctx, "shared.yaml"); err != nil {
		return err
	}
	limit := "--timeout=" + j.patience(2*time.Minute).String()
	if _, err := j.kubectl(ctx, "", "rollout", "status", "statefulset/writer", limit); err != nil {
		return err
	}
	if _, err := j.writer(ctx, 0, "echo first >>/data/file"); err != nil {
		return err
	}
	if !j.machine {
		if _, err := j.inside(ctx, j.controller, "systemctl restart volumed.service"); err != nil {
			return err
		}
	}
	if _, err := j.writer(ctx, 1, "echo second >>/data/file"); err != nil {
		return err
	}
	for n := range 2 {
		if got, err := j.writer(ctx, n, "echo $(cat /data/file)"); err != nil || got != "first second" {
			return fmt.Errorf("pod %d reads %q: %w", n, got, err)
		}
	}
	return nil
}

// growShared demands the new size of the volume in a pod that has had it since before.
func (j *Journey) growShared(ctx context.Context) error {
	const larger = `{"spec":{"resources":{"requests":{"storage":"128Mi"}}}}`
	if _, err := j.kubectl(ctx, "", "patch", "pvc", "shared", "--patch", larger); err != nil {
		return err
	}
	limit := "--timeout=" + j.patience(2*time.Minute).String()
	_, err := j.kubectl(ctx, "", "wait", "--for=jsonpath={.status.capacity.storage}=128Mi", "pvc/shared", limit)
	if err != nil {
		return err
	}
	got, err := j.writer(ctx, 0, "df --output=size --block-size=M /data | tail -1")
	if err == nil && strings.TrimSpace(got) != "128M" {
		err = fmt.Errorf("the pod sees a volume of %s", got)
	}
	return err
}

// dropShared deletes claim and pods, and looks into the file system as the operator. Ceph removes files in the
// background.
func (j *Journey) dropShared(ctx context.Context) error {
	limit := "--timeout=" + j.patience(2*time.Minute).String()
	if _, err := j.kubectl(ctx, "", "delete", "statefulset/writer", "pvc/shared", limit); err != nil {
		return err
	}
	if err := j.roost(ctx, "ceph", "access", "--dir", j.path("access")); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, j.patience(2*time.Minute))
	defer cancel()
	return j.mountedAs(ctx, "admin", `until [ -z "$(find mounted/volumes -mindepth 2)" ]; do sleep 1; done`)
}
