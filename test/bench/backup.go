package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"
)

const (
	backupPackages = "ceph-mon,ceph-osd,ceph-common,python3-rbd,radosgw,restic,iproute2"
	backupPeer     = "rbd export | restic"
)

// backup measures backupd and restic on the same snapshots in a real Ceph. Both write to directories.
func (b *bench) backup(ctx context.Context) (_ []Row, err error) {
	k, err := b.makeTree(ctx, "ceph", backupPackages)
	if err != nil {
		return nil, err
	}
	dir := b.path("backup")
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	build := command(ctx, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-o", dir, "./appliance/backupd")
	build.Dir = b.source
	self, err := os.Executable()
	if err := errors.Join(err, finish(build, "go build"), linkFile(self, dir+"/bench")); err != nil {
		return nil, err
	}
	b.say("backups of %d and %d MiB", b.disk, b.largeDisk)
	disks := &backingUp{Chunks: b.disk << 20 / chunkSize, LargeChunks: b.largeDisk << 20 / chunkSize}
	task, _ := json.Marshal(role{Backup: disks}) // these types always encode
	text, err := k.run(ctx, `cd /bench/backup; exec unshare --net ./bench -role "$1"`, string(task))
	if err != nil {
		return nil, err
	}
	var figures backupFigures
	if err := json.Unmarshal([]byte(text), &figures); err != nil {
		return nil, err
	}
	return figures.rows(b.disk, b.largeDisk), nil
}

// transfer is the cost of a backup or a restore.
type transfer struct {
	Took, CPU time.Duration // the CPU time is without Ceph's daemons
	Traffic   int64         // bytes to and from Ceph
	Stored    int64         // growth of the repository in bytes
	Memory    int64         // sum of the peaks of the processes in bytes; only of ours
	Failure   string        // only of the peer
}

// transfers are those of one side and one disk.
type transfers struct{ First, Second, Scattered, Restore transfer }

type backupFigures struct{ Ours, Peer, Large transfers }

func (f *backupFigures) rows(mebibytes, large int64) []Row {
	timed := func(what string, times float64, own, peer transfer) Row {
		row := Row{What: fmt.Sprintf("%s, %d MiB", what, mebibytes), Unit: Seconds, Target: Target{Times: times}}
		for i, t := range []transfer{own, peer} {
			row.Results = append(row.Results, Result{
				Who: []string{ours, backupPeer}[i], Value: t.Took.Seconds(), Failure: t.Failure,
				Note: fmt.Sprintf("%.2f s of CPU", t.CPU.Seconds()),
			})
		}
		return row
	}
	share := func(what string, bytes func(transfer) int64) Row {
		row := Row{What: what + " for that, of the first backup's", Unit: Percent, Target: Target{Limit: 2}}
		for i, t := range []transfers{f.Ours, f.Peer} {
			row.Results = append(row.Results, Result{
				Who: []string{ours, backupPeer}[i], Failure: t.Second.Failure,
				Value: 100 * float64(bytes(t.Second)) / float64(max(bytes(t.First), 1)),
				Note:  fmt.Sprintf("%.1f of %.0f MB", float64(bytes(t.Second))/1e6, float64(bytes(t.First))/1e6),
			})
		}
		return row
	}
	scattered := Row{
		What: fmt.Sprintf("bytes sent after %d scattered writes of 4 KiB, %d MiB", scatteredWrites, mebibytes),
		Unit: Megabytes, Target: Target{Times: 2},
	}
	for i, t := range []transfer{f.Ours.Scattered, f.Peer.Scattered} {
		scattered.Results = append(scattered.Results, Result{
			Who: []string{ours, backupPeer}[i], Value: float64(t.Stored) / 1e6, Failure: t.Failure,
		})
	}
	memory := func(mebibytes int64, t transfers, data string) Row {
		return Row{
			What: fmt.Sprintf("peak memory of backupd and its Python, %d MiB", mebibytes), Unit: Megabytes,
			Target: Target{Limit: 300}, Results: []Result{{
				Who: ours, Value: float64(max(t.First.Memory, t.Second.Memory, t.Restore.Memory)) / 1e6,
				Note: fmt.Sprintf("backups %d and %d MB, restore %d MB; %s",
					t.First.Memory/1e6, t.Second.Memory/1e6, t.Restore.Memory/1e6, data),
			}},
		}
	}
	rows := []Row{
		timed("first backup of a disk", 2, f.Ours.First, f.Peer.First),
		timed("backup after a change of 1 % of its chunks", 10, f.Ours.Second, f.Peer.Second),
		share("bytes read", func(t transfer) int64 { return t.Traffic }),
		share("bytes sent", func(t transfer) int64 { return t.Stored }),
		scattered,
		timed("restore of the disk", 2, f.Ours.Restore, f.Peer.Restore),
		memory(mebibytes, f.Ours, "half of the chunks are random bytes, and half are random words"),
	}
	if large > 0 {
		rows = append(rows, memory(large, f.Large, "each chunk has 256 KiB of such data, and then zeros"))
	}
	return rows
}
