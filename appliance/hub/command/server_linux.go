package command

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/hub"
	"roost/appliance/hub/session"
	"roost/appliance/spec/document"
	"roost/images/durable"
	"roost/images/userfile"
)

func serveCommand() *cobra.Command {
	var address, chain, key, oidc string
	var maxBackup int64
	var standby, upgrade bool
	var proxies []netip.Prefix
	keepalive := cli.Duration(hub.DefaultKeepalive)
	c := &cobra.Command{
		Use:   "serve DIR",
		Short: "Run the hub",
		Long: "Run the hub that roost hub init has prepared in DIR, until it is interrupted. Sites, the command line " +
			"and browsers all use one port. Only browsers, and proxies that inspect TLS, need --certificate: the " +
			"others pin the hub's key.\n\n" +
			"For sign-in with OpenID Connect, register the hub's first URL with the path /oidc/callback at the " +
			"issuer. The file of --oidc maps the values of a claim in the ID token to roles:\n\n" +
			"    issuer: https://id.example.org/realms/shops\n" +
			"    clientID: roost-hub\n" +
			"    clientSecret: SECRET\n" +
			"    scopes: [profile, groups]\n" +
			"    claim: groups\n" +
			"    roles:\n" +
			"      - {value: noc, role: reader, allGroups: true}\n" +
			"      - {value: shop-operations, role: operator, groups: [shops]}\n\n" +
			"The hub refuses a user who matches no role; roost fleet audit then shows the values of the claim.",
		Example: "  roost hub serve /var/lib/roost-hub\n  roost hub serve hub --database postgres://roost@db/hub",
		Args:    cli.Exact(1),
	}
	location := databaseFlag(c)
	f := c.Flags()
	f.StringVar(&address, "listen", ":8443", "address and port to listen on")
	f.StringVar(&chain, "certificate", "", "PEM certificate chain for browsers; a renewed file is used within a minute")
	f.StringVar(&key, "key", "", "PEM key of that certificate")
	f.StringVar(&oidc, "oidc", "", "YAML file that configures sign-in with OpenID Connect")
	f.Int64Var(&maxBackup, "max-backup", 256, "size limit of one backup of a site, in MiB")
	f.BoolVar(&standby, "standby", false, "wait while another hub uses the PostgreSQL database, and then take over")
	f.BoolVar(&upgrade, "upgrade-database", false, "convert a database of Roost 0.4 for campaigns with more than "+
		"64 MiB of orders; 0.4 can then use neither it nor its new backups")
	f.Var(&keepalive, "keepalive", "longest idle time of a link, below the timeouts of proxies; 0 sends no keepalives")
	f.Func("trusted-proxy", "`address` or prefix of a reverse proxy whose X-Forwarded-For is trusted; may be repeated",
		func(text string) error {
			prefix, err := parsePrefix(text)
			proxies = append(proxies, prefix)
			return err
		})
	c.MarkFlagsRequiredTogether("certificate", "key")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil))
		config := hub.Config{Dir: args[0], Database: location(args[0]).URL, MaxBackup: maxBackup << 20, Log: log}
		if keepalive != 0 && time.Duration(keepalive) < time.Second {
			return cli.Usage(c, errors.New("cannot use --keepalive: want 0, or at least 1s"))
		}
		config.Keepalive = cmp.Or(time.Duration(keepalive), -1)
		config.Proxies = proxies
		config.UpgradeDatabase = upgrade
		config.OIDC, err = readOIDC(oidc)
		if err != nil {
			return err
		}
		config.Certificate, err = reloading(chain, key, log)
		if err != nil {
			return err
		}
		return serve(c.Context(), config, address, standby)
	}
	return c
}

func serve(ctx context.Context, config hub.Config, address string, standby bool) error {
	listen := &net.ListenConfig{KeepAlive: -1}
	listener, err := listen.Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("cannot run hub: %w", err)
	}
	var h *hub.Hub
	if !standby {
		defer listener.Close()
		h, err = hub.Open(ctx, config)
	} else {
		h, err = hub.Standby(ctx, config, listener)
		if err == nil {
			listener, err = listen.Listen(ctx, "tcp", address) // Run closes it
		} else if ctx.Err() != nil { // it was interrupted while it waited
			return nil
		}
	}
	if err != nil {
		return err
	}
	config.Log.Info("the hub is serving", "address", listener.Addr())
	ctx, cancel := context.WithCancel(ctx)
	var tuning sync.WaitGroup
	defer tuning.Wait()
	defer cancel()
	tuning.Go(func() { limitGarbage(ctx) })
	return h.Run(ctx, listener)
}

func parsePrefix(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil {
		return address.Prefix(address.BitLen())
	}
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		return prefix, errors.New("want an address such as 192.0.2.1, or a prefix such as 192.0.2.0/24")
	}
	return prefix, nil
}

func readOIDC(path string) (*session.OIDC, error) {
	if path == "" {
		return nil, nil
	}
	config := &session.OIDC{}
	text, err := userfile.Read(path)
	if err == nil {
		err = document.Read(text, config)
	}
	if err == nil {
		err = config.Validate()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", path, err)
	}
	return config, nil
}

// reloading returns a function that reads a certificate again once a minute. It returns nil without a file.
func reloading(chain, key string, log *slog.Logger) (func() (*tls.Certificate, error), error) {
	if chain == "" {
		return nil, nil
	}
	pair, err := tls.LoadX509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("cannot use certificate: %w", err)
	}
	var mu sync.Mutex
	current := &pair
	read := time.Now()
	return func() (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(read) >= time.Minute {
			next, err := tls.LoadX509KeyPair(chain, key)
			read = time.Now()
			if err != nil {
				log.Warn("cannot read the certificate again; using the previous one", "error", err)
			} else {
				current = &next
			}
		}
		return current, nil
	}, nil
}

func backupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backup DIR FILE",
		Short: "Back up the hub's key and database",
		Long: "Write the key and the database of the hub in DIR to FILE, encrypted for the fleet key. The hub may be " +
			"running. Copy the directories DIR/depot and DIR/backups separately.",
		Args: cli.Exact(2),
	}
	location := databaseFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, err := os.Lstat(args[1]); err == nil { // it could be a key
			return fmt.Errorf("cannot back up hub: %s exists; choose another name", args[1])
		}
		file, err := os.CreateTemp(filepath.Dir(args[1]), ".hub-backup")
		if err != nil {
			return fmt.Errorf("cannot back up hub: %w", err)
		}
		defer os.Remove(file.Name()) // unless it was moved
		if err := errors.Join(hub.Backup(c.Context(), location(args[0]), file), file.Close()); err != nil {
			return err
		}
		return durable.Move(file.Name(), args[1])
	}
	return c
}
