// Command backupd copies data between Ceph and the site's repository of backups. The active controller starts it; see
// package worker. It is a program of its own because kopia is large.
package main

import (
	"context"
	"fmt"
	"os"

	"roost/appliance/backup/repository"
	"roost/appliance/backup/worker/serve"
	"roost/appliance/linux/egress"
)

func main() {
	go repository.LimitMemory(context.Background())
	// It inherits the control plane's protection from the OOM killer. The backup works without this, too.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("500"), 0)
	if err := serve.Serve(context.Background(), egress.Guard{}, os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "backupd:", err)
		os.Exit(1)
	}
}
