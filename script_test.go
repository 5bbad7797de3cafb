package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"roost/appliance/control/seed"
	"roost/appliance/trust"
)

// ownLoopback returns a loopback address whose API port is free.
func ownLoopback(t *testing.T) string {
	t.Helper()
	syscall.ForkLock.RLock() // or the child of a parallel test could inherit a probe, and hold its port
	defer syscall.ForkLock.RUnlock()
	for range 100 {
		address := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
		if listener, err := net.Listen("tcp", address+":7443"); err == nil {
			listener.Close()
			return address
		}
	}
	t.Fatal("there is no free address")
	return ""
}

// serveSite is the command controller DIR of scripts: it serves the site that roost site init made in DIR, until the
// script ends.
func serveSite(ts *testscript.TestScript, _ bool, args []string) {
	dir := ts.MkAbs(args[0])
	text, err := os.ReadFile(filepath.Join(dir, "site.yaml"))
	ts.Check(err)
	site, err := trust.ParseSite(text)
	ts.Check(err)
	text, err = os.ReadFile(filepath.Join(dir, "root.key"))
	ts.Check(err)
	key, err := trust.ParseKey(text)
	ts.Check(err)
	address := strings.TrimPrefix(site.Controller, "https://")
	ctx, stop := context.WithCancel(context.Background())
	control, err := seed.Open(
		ctx,
		seed.Config{Site: site, RootKey: key, Dir: filepath.Join(dir, "control"), Address: address},
	)
	ts.Check(err)
	listener, err := net.Listen("tcp", address)
	ts.Check(err)
	ended := make(chan error, 1)
	go func() { ended <- control.Run(ctx, listener) }()
	ts.Defer(func() {
		stop()
		ts.Check(<-ended)
	})
}
