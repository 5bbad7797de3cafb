// Command backupd is the worker of backups for tests, whose servers listen on the loopback.
package main

import (
	"context"
	"log"
	"net/netip"
	"os"

	"roost/appliance/backup/worker/serve"
	"roost/appliance/linux/egress"
)

func main() {
	guard := egress.Guard{Allow: func(netip.Addr) error { return nil }}
	if err := serve.Serve(context.Background(), guard, os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}
