package enroll

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/trust"
	"roost/images"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/install"
	"roost/updater/slot"
)

// Installer installs this machine. It writes the granted release to the disk, and the files for the first boot to the
// state partition.
type Installer struct {
	Root      string // / on a machine
	Boot      *linux.Boot
	Inventory func() (*api.Inventory, error)
	// Fetch opens the release that the site granted.
	Fetch func(ctx context.Context, a *api.Assignment, site *client.Client) (*updater.Source, error)
	// Backup fetches the backup for a controller that replaces a lost one, and returns its destination path.
	Backup func(ctx context.Context, a *api.Assignment, site *client.Client) (path string, content []byte, err error)
	Log    *slog.Logger

	Depot string // OCI layout in /run that becomes a first controller's depot; empty: it starts without releases
	// Seed returns the seed for a disk; see [install.Request]. If it is nil, a reboot ends an approval.
	Seed func(disk string) []byte
	// Formatter selects how the state partition is created, on a disk with that logical sector size.
	Formatter func(a *api.Assignment, r *images.Release, sector int) (install.Formatter, error)
}

// Install implements the type [Install].
func (i *Installer) Install(
	ctx context.Context, key *trust.Key, a *api.Assignment, site *client.Client, progress func(done, total int64),
) (advice string, err error) {
	if i.Boot.Contained() && a.Disk != linux.ContainerState {
		return "", fmt.Errorf(
			"cannot install to %s: %w; run roost host approve %s --disk %s",
			a.Disk, linux.ErrContainer, a.Name, linux.ContainerState,
		)
	}
	source, err := i.Fetch(ctx, a, site)
	if err != nil {
		return "", err
	}
	if source.Close != nil {
		defer source.Close() // everything read from it was verified
	}
	files, err := filesOf(key, a, &source.Release)
	if err != nil {
		return "", err
	}
	if a.Restore {
		var first fileList // the identity must come last, because it marks the installation as complete
		path, content, err := i.Backup(ctx, a, site)
		if err != nil {
			return "", err
		}
		first.add(path, content)
		files = append(first, files...)
	}
	if i.Depot != "" {
		releases, err := depotFiles(i.Depot)
		if err != nil {
			return "", fmt.Errorf("cannot read the release: %w", err)
		}
		files = append(releases, files...)
	}
	if i.Boot.Contained() {
		err := i.installContainer(ctx, source, files)
		if err == nil {
			progress(1, 1)
		}
		return "", err
	}
	return i.installDisk(ctx, a, source, files, progress)
}

func (i *Installer) installDisk(
	ctx context.Context, a *api.Assignment, source *updater.Source, files []install.File,
	progress func(done, total int64),
) (advice string, err error) {
	path, err := filepath.EvalSymlinks(a.Disk)
	if err != nil {
		return "", fmt.Errorf("cannot install to %s: %w", a.Disk, err)
	}
	sector := i.sector(a.Disk, path)
	formatter, err := i.Formatter(a, &source.Release, sector)
	if err != nil {
		return "", err
	}
	device, closer, err := slot.OpenDevice(path)
	if err != nil {
		return "", err
	}
	installer := &install.Installer{
		Path: path, Device: device, Sector: sector, Formatter: formatter, Log: i.Log,
		Progress: func(stage install.Stage, done, total int64) {
			if stage == install.StageSlot {
				progress(done, total)
			}
		},
		Warn: func(message string) { advice = message },
	}
	variables := filepath.Join("/", i.Root, boot.EFIVars)
	if _, err := os.Stat(variables); err == nil {
		installer.Variables = &boot.Variables{Dir: variables}
	}
	seed := new(sha256.Sum256([]byte(a.Nonce + a.Host)))[:]
	if i.Seed != nil {
		seed = i.Seed(a.Disk)
	}
	err = installer.Install(ctx, install.Request{
		Manifest: source.Manifest,
		Release:  source.Release,
		Open:     source.Open,
		Files:    files,
		Wipe:     a.Wipe,
		Seed:     seed,
		Addons:   a.Config.Addons(),
	})
	if errors.Is(err, install.ErrNotBlank) {
		err = fmt.Errorf("%w; %s", err, i.remedy(a))
	}
	return advice, errors.Join(err, closer.Close())
}

// remedy returns the next step for a disk that is not blank.
func (i *Installer) remedy(a *api.Assignment) string {
	if i.Depot != "" {
		return "repeat the command with --wipe to erase the disk, or choose another one with --disk"
	}
	if a.Authority != "" { // the seed approved it, from the site file
		return "set wipe: true for the first machine in the site file to erase the disk, or name another one there; " +
			"then restart the seed and the machine"
	}
	return fmt.Sprintf("run roost host approve %s --wipe to erase the disk, or choose another one with --disk", a.Name)
}

// sector returns the logical sector size in bytes of the disk with either name. With multipath, the kernel may have
// more names for a disk than the inventory.
func (i *Installer) sector(name, path string) int {
	inventory, err := i.Inventory()
	if err == nil {
		for _, disk := range inventory.Disks {
			if disk.HasName(name) || disk.Path == path {
				return disk.Sector
			}
		}
	}
	return 0
}

// filesOf returns the state files for the first boot. The identity comes last, because it marks the installation as
// complete.
func filesOf(key *trust.Key, a *api.Assignment, r *images.Release) ([]install.File, error) {
	var files fileList
	for _, file := range []struct {
		path    string
		content any
	}{
		{linux.StateDir + "/" + linux.ConfigFile, a.Config},
		{linux.StateDir + "/" + linux.GatesFile, r.Gates},
	} {
		b, err := json.MarshalIndent(file.content, "", "  ")
		if err != nil {
			return nil, fmt.Errorf("cannot write %s: %w", file.path, err)
		}
		files.add(file.path, append(b, '\n'))
	}
	if a.Authority != "" && !a.Restore {
		files.add(linux.ControlDir+"/"+linux.BootstrapFile, nil)
	}
	err := key.Save(&identityFiles{dir: linux.IdentityDir, list: &files}, a)
	return files, err
}

// depotFiles returns the files of an OCI layout as those of a controller's depot.
func depotFiles(dir string) (files fileList, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			files.add(linux.ControlDir+"/depot/"+name, nil)
			files[len(files)-1].Source = filepath.Join(dir, name)
		}
		return err
	})
	return files, err
}

// fileList holds files for the state partition, which is mounted at var.
type fileList []install.File

func (l *fileList) add(path string, data []byte) {
	*l = append(*l, install.File{Path: strings.TrimPrefix(path, "var/"), Mode: 0o600, Data: data})
}

// identityFiles is the directory of a new identity.
type identityFiles struct {
	dir  string
	list *fileList
}

// Read always fails: a new identity is only written.
func (f *identityFiles) Read(string) ([]byte, error) { return nil, fs.ErrNotExist }

// Write adds a file to the list.
func (f *identityFiles) Write(name string, b []byte) error {
	f.list.add(f.dir+"/"+name, b)
	return nil
}
