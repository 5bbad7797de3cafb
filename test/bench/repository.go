package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

const (
	slowLink    = 600 * time.Millisecond // round trip
	historyDays = 120
)

// repository measures how the costs of the backups of data grow, with Ceph's gateway as the S3 server.
func (b *bench) repository(ctx context.Context) (_ []Row, err error) {
	k, err := b.makeTree(ctx, "ceph", backupPackages)
	if err != nil {
		return nil, err
	}
	dir := b.path("repository")
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	self, err := os.Executable()
	server := filepath.Join(b.source, "test", "e2e", "testdata", "s3.sh")
	if err := errors.Join(err, linkFile(self, dir+"/bench"), linkFile(server, dir+"/s3.sh")); err != nil {
		return nil, err
	}
	b.say("repositories with %d files, ten times as many, and %d items", b.files, b.items)
	task, _ := json.Marshal(role{Repository: &scaling{Files: b.files, Items: b.items}}) // these types always encode
	text, err := k.run(ctx, `cd /bench/repository; mkdir tmp; mount --bind tmp /tmp
exec unshare --net ./bench -role "$1"`, string(task))
	if err != nil {
		return nil, err
	}
	var figures scalingFigures
	if err := json.Unmarshal([]byte(text), &figures); err != nil {
		return nil, err
	}
	return figures.rows(b.files, b.items), nil
}

// cost is that of a process that uses a repository.
type cost struct {
	Requests int64         // requests of the entire process
	Took     time.Duration // time taken by the entire process
	CPU      time.Duration // CPU time of its task, after it has opened the repository and listed the backups
	Opening  time.Duration // CPU time before that
	Memory   int64         // peak in bytes
	Failure  string        // only of the peer
}

// scalingFigures has pairs: ours and the peer's, or those of a small and a large repository.
type scalingFigures struct {
	Verify, Restore     [2]cost
	Backup, Prune, Save [2]cost
	List                cost
}

func (f *scalingFigures) rows(files, items int) []Row {
	requests := func(verb string, pair [2]cost) Row {
		row := Row{What: fmt.Sprintf("requests to %s %d files of 1 KiB", verb, files), Unit: Count}
		row.Target.Times = 0.5
		for i, who := range []string{ours, "restic"} {
			result := Result{Who: who, Value: float64(pair[i].Requests), Failure: pair[i].Failure}
			row.Results = append(row.Results, result)
		}
		return row
	}
	growth := func(what string, limit float64, pair [2]cost) Row {
		return Row{What: what, Unit: Factor, Target: Target{Limit: limit}, Results: []Result{{
			Who: ours, Value: pair[1].CPU.Seconds() / pair[0].CPU.Seconds(),
			Note: fmt.Sprintf("%.2f and %.2f s of CPU, after %.2f and %.2f s to open and list; %d and %d MB",
				pair[0].CPU.Seconds(), pair[1].CPU.Seconds(), pair[0].Opening.Seconds(), pair[1].Opening.Seconds(),
				pair[0].Memory/1e6, pair[1].Memory/1e6),
		}}}
	}
	return []Row{
		requests("verify", f.Verify),
		requests("restore", f.Restore),
		{
			What: fmt.Sprintf("list after a night with %d items, at %v", items, slowLink),
			Unit: Seconds, Target: Target{Limit: 10},
			Results: []Result{{
				Who: ours, Value: f.List.Took.Seconds(), Note: fmt.Sprint(f.List.Requests, " requests"),
			}},
		},
		growth(fmt.Sprintf("CPU to back up ten times %d files", files), 12, f.Backup),
		growth(fmt.Sprintf("CPU to prune ten times %d files", files), 12, f.Prune),
		growth(fmt.Sprintf("CPU to save %d items with %d backups, against none", sampledItems, items*historyDays),
			5, f.Save),
	}
}
