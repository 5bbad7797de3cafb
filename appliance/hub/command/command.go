// Package command has the verbs that run on the hub's computer and open its database. The verbs that are clients of a
// hub are in package appliance/command.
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
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/hub"
	"roost/appliance/hub/archive"
	"roost/appliance/hub/database"
	"roost/appliance/spec/document"
	"roost/appliance/trust"
	"roost/images/durable"
)

// Verbs returns the verbs serve, backup and restore of roost hub.
func Verbs() []*cobra.Command {
	return []*cobra.Command{serveCommand(), backupCommand(), restoreCommand()}
}

func databaseFlag(c *cobra.Command) func(dir string) database.Location {
	flag := c.Flags().String("database", "", "URL of a PostgreSQL database, without a password; use PGPASSFILE or "+
		"PGPASSWORD (default: $ROOST_HUB_DATABASE, else SQLite in DIR)")
	c.PreRunE = func(c *cobra.Command, _ []string) error { return cli.Usage(c, checkNoPassword(*flag)) }
	return func(dir string) database.Location {
		return database.Location{Dir: dir, URL: cmp.Or(*flag, os.Getenv("ROOST_HUB_DATABASE"))}
	}
}

// checkNoPassword refuses a URL that may contain a password. Its errors do not quote the URL.
func checkNoPassword(text string) error {
	u, err := url.Parse(text)
	if err != nil || text != "" && u.Scheme != "postgres" && u.Scheme != "postgresql" {
		return errors.New("cannot use --database: want a URL such as postgres://USER@HOST/DATABASE")
	}
	if _, set := u.User.Password(); set || u.Query().Has("password") || u.Query().Has("sslpassword") {
		return errors.New("cannot use a password in --database: other users of this computer can read it; put it in " +
			"a password file and set PGPASSFILE, or put the URL in ROOST_HUB_DATABASE")
	}
	return nil
}

func serveCommand() *cobra.Command {
	var address, chain, key, oidc string
	var maxBackup int64
	var standby bool
	var proxies []netip.Prefix
	keepalive := cli.Duration(hub.DefaultKeepalive)
	c := &cobra.Command{
		Use:   "serve DIR",
		Short: "Run the hub",
		Long: "Run the hub that roost hub init has prepared in DIR, until it is interrupted. Sites, the command line " +
			"and browsers all use one port. Only browsers, and proxies that inspect TLS, need --certificate: the " +
			"others pin the hub's key.",
		Example: "  roost hub serve /var/lib/roost-hub\n  roost hub serve hub --database postgres://roost@db/hub",
		Args:    cli.Exact(1),
	}
	location, f := databaseFlag(c), c.Flags()
	f.StringVar(&address, "listen", ":8443", "address and port to listen on")
	f.StringVar(&chain, "certificate", "", "PEM certificate chain for browsers; a renewed file is used within a minute")
	f.StringVar(&key, "key", "", "PEM key of that certificate")
	f.StringVar(&oidc, "oidc", "", "YAML file that configures sign-in with OpenID Connect")
	f.Int64Var(&maxBackup, "max-backup", 256, "size limit of one backup of a site, in MiB")
	f.BoolVar(&standby, "standby", false, "wait while another hub uses the PostgreSQL database, and then take over")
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
		config.Keepalive, config.Proxies = cmp.Or(time.Duration(keepalive), -1), proxies
		if config.OIDC, err = readOIDC(oidc); err != nil {
			return err
		}
		if config.Certificate, err = reloading(chain, key, log); err != nil {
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
	} else if h, err = hub.Standby(ctx, config, listener); err == nil {
		listener, err = listen.Listen(ctx, "tcp", address) // Run closes it
	} else if ctx.Err() != nil { // it was interrupted while it waited
		return nil
	}
	if err != nil {
		return err
	}
	config.Log.Info("the hub is serving", "address", listener.Addr())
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

func readOIDC(path string) (*hub.OIDC, error) {
	if path == "" {
		return nil, nil
	}
	config := &hub.OIDC{}
	text, err := os.ReadFile(path)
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
	current, read := &pair, time.Now()
	return func() (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(read) >= time.Minute {
			next, err := tls.LoadX509KeyPair(chain, key)
			if read = time.Now(); err != nil {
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

func restoreCommand() *cobra.Command {
	var keyFile string
	c := &cobra.Command{
		Use:   "restore DIR FILE",
		Short: "Restore a hub from a backup",
		Long: "Restore the backup in FILE to DIR and an empty database, which may be of the other engine. If DIR has " +
			"a hub key from roost hub init, that is kept. Open campaigns are paused. When sites connect, they " +
			"return the documents that are newer than the backup.",
		Args: cli.Exact(2),
	}
	location := databaseFlag(c)
	c.Flags().StringVar(&keyFile, "fleet-key", "", "file with the private fleet key")
	c.MarkFlagRequired("fleet-key")
	c.RunE = func(c *cobra.Command, args []string) error {
		text, err := os.ReadFile(keyFile)
		if err != nil {
			return fmt.Errorf("cannot read the fleet key: %w", err)
		}
		key, err := trust.ParseKey(text)
		if err != nil {
			return fmt.Errorf("cannot use %s: %w", keyFile, err)
		}
		file, err := os.Open(args[1])
		if err != nil {
			return fmt.Errorf("cannot restore hub: %w", err)
		}
		defer file.Close()
		at := location(args[0])
		if err := archive.Restore(c.Context(), at, file, key); err != nil {
			return err
		}
		how, flag := "with", ""
		if given, _ := c.Flags().GetString("database"); given != "" {
			flag = " --database '" + strings.ReplaceAll(given, "'", "%27") + "'"
		} else if at.URL != "" { // it may have a password
			how = "with the same ROOST_HUB_DATABASE and"
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "Restored the hub to %s. Start it %s: roost hub serve %s%s\n",
			at.Engine(), how, args[0], flag)
		return err
	}
	return c
}
