package daemon

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"roost/appliance/backup/statedir"
	"roost/appliance/linux"
	"roost/images"
	"roost/images/durable"
)

// stateDirectories returns the directories in which the services of the release's recipe keep their data.
func stateDirectories(root string) (host statedir.Host, err error) {
	components, err := linux.ImageComponents(root)
	if err != nil {
		return host, err
	}
	groups := filepath.Join("/", root, images.ServicesPath)
	if _, err := durable.ReadJSON(os.ReadFile, groups, &host.Groups); err != nil {
		return host, fmt.Errorf("cannot read the image's service groups: %w", err)
	}
	host.Paths = statedir.Declared(components, host.Groups)
	host.Undeclared = statedir.NewUndeclared(root, components, host.Groups)
	return host, nil
}

// heldServices uses the runtime directory of the transient unit that calls the next two functions.
func heldServices() statedir.Systemd { return statedir.Systemd{Dir: os.Getenv("RUNTIME_DIRECTORY")} }

// ServeDirectory reads or writes a directory for the daemon, outside its sandbox.
func ServeDirectory(ctx context.Context, in io.Reader, out io.Writer) error {
	return statedir.Serve(ctx, heldServices(), in, out)
}

// ReleaseServices thaws or starts the services that an interrupted [ServeDirectory] has held.
func ReleaseServices() error { return heldServices().Release() }
