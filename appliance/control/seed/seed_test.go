package seed

import (
	"bytes"
	"context"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/trust"
	"roost/images/depot"
)

// TestSelectorDefaults checks the approval against the defaults that the configuration reference states.
func TestSelectorDefaults(t *testing.T) {
	a := autoApprove(&trust.Selector{Any: true})(&api.Host{}, nil)
	for name, got := range map[string]string{"Name": a.Name, "Personality": string(a.Personality)} {
		if f, _ := reflect.TypeFor[trust.Selector]().FieldByName(name); got != f.Tag.Get("default") {
			t.Errorf("%s is %q, but the documented default is %q", name, got, f.Tag.Get("default"))
		}
	}
}

func TestSeedLeavesNoKey(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := certificate.NewKey()
	check(err)
	root, err := trust.NewRoot("shop", key, time.Now())
	check(err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	address := listener.Addr().String()
	config := &Config{
		Site:    &trust.SiteFile{Name: "shop", Root: root.RootPEM(), Controller: "https://" + address},
		RootKey: key, Dir: t.TempDir(), Depot: t.TempDir(), Address: address, Log: slog.New(slog.DiscardHandler),
	}
	empty, err := depot.Open(t.Context(), "oci:"+config.Depot, depot.Options{Create: true})
	check(err)
	defer empty.Close()
	plane, err := open(t.Context(), config)
	check(err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- config.run(ctx, plane, listener) }()
	check(AwaitController(ctx, config.Site))
	stop()
	check(<-ended)
	check(filepath.WalkDir(config.Dir, func(path string, _ fs.DirEntry, err error) error {
		if text, _ := os.ReadFile(path); bytes.Contains(text, []byte("PRIVATE KEY")) {
			t.Errorf("%s has a private key", path)
		}
		return err
	}))
}
