package pack

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/builder/archive"
	"roost/builder/cores"
	"roost/builder/recipe"
	"roost/builder/tree"
	"roost/images"
	"roost/images/disk"
	"roost/images/uki"
)

// Input holds the inputs of a release.
type Input struct {
	Name         string         // recipe name
	Version      images.Version // release version
	Architecture string         // Debian's name
	Created      time.Time      // SOURCE_DATE_EPOCH: the time of every file
	Lock         images.Digest

	Tree     tree.Tree // the root file system, including kernel modules and their indexes
	Store    *tree.Store
	Packages []Package

	Kernel        Kernel
	Arguments     []string      // kernel arguments, after roothash= and the defaults
	Addons        images.Addons // signed
	InitrdModules []recipe.Rule // selects the initrd's modules; empty means DefaultInitrdModules
	FirmwareFiles []recipe.Rule // exceptions to the firmware that those modules declare
	Microcode     []tree.Entry  // files of CPU microcode, in the store
	Init          string        // file on the host: the static program that becomes /init
	// Contained maps the image path of a container archive to the host path of its single program.
	Contained map[string]string
	Stub      string    // file on the host: systemd's UKI stub
	Loader    string    // file on the host: systemd-boot, unsigned
	Shim      *uki.Shim // nil if the firmware starts the loader

	Slot, Verity, State int64 // partition sizes in bytes; zero means the default; State is a minimum
	Memory              int64 // bytes of RAM a discovery boot needs
	Update              images.Update
	Gates               []images.Gate
	Units               []string
	Declaration         *images.Declaration

	Materials []Material // other inputs, for the provenance
	Signer    crypto.Signer
	Cert      *x509.Certificate // certificate of Signer, as enrolled in db

	Policy     crypto.Signer   // signs the PCR policy; may be nil
	Signers    *images.Signers // the public keys; required with Policy
	KeyUpdates []images.KeyUpdate

	Cache *archive.Cache
	Log   *slog.Logger

	Cores    *cores.Pool  // schedules Prepare; nil starts it immediately
	Prepared func() error // waits for running calls of Prepare; may be nil
}

// Kernel is the kernel image.
type Kernel struct {
	Version string        // version as uname -r prints it
	Image   images.Digest // content of vmlinuz in the store
}

// Package is an installed package.
type Package struct {
	Name, Version, Architecture string
	Source, SourceVersion       string
	Digest                      images.Digest // digest of the .deb
	Files                       []string      // paths in the tree, absolute
	Origin                      *Origin       `json:",omitempty"` // nil: the distribution
	Distribution                string        // name of the image's distribution
}

// Origin is the source of a third-party package.
type Origin struct {
	Vendor string // name of the vendor's archive; empty for a standalone .deb
	// URL of that archive
	Repository string
	URL        string // URL of the .deb; empty for a local file
	File       string // path of the local file
}

// Material is an input of the build: a tool, a program's sources, or a package of the tool tree.
type Material struct {
	URI    string
	Digest images.Digest
}

// File is an artifact in the cache. It must not be modified.
type File struct {
	Path   string
	Digest images.Digest
	Size   int64 // bytes
}

// Artifacts are the parts of a packed release.
type Artifacts struct {
	Release  *images.Release
	Document []byte // the release document, encoded

	UKI, Loader File // signed
	Root        File // image as written to a slot; it has no Path, because only its transport copy is stored
	Verity      File // image as written to a slot
	RootZstd    File // transport copies
	VerityZstd  File
	SBOM        File // SPDX 2.3 JSON
	Provenance  File // in-toto statement with SLSA v1 provenance

	Initrd File // initrd as in the UKI
}

// Blobs returns the parts in their transport form, for a manifest.
func (a *Artifacts) Blobs() map[images.Kind]File {
	return map[images.Kind]File{images.KindUKI: a.UKI, images.KindRoot: a.RootZstd, images.KindVerity: a.VerityZstd,
		images.KindLoader: a.Loader}
}

// maxUKI limits the size of a UKI. An ESP stores three, and TFTP's block numbers roll over at 91 MiB with the usual
// block size.
const maxUKI = 88 << 20

// Image packs a release.
func Image(ctx context.Context, in Input) (*Artifacts, error) {
	if err := in.check(); err != nil {
		return nil, fmt.Errorf("cannot pack image: %w", err)
	}
	a, err := image(ctx, in)
	if err != nil {
		return nil, fmt.Errorf("cannot pack image: %w", err)
	}
	return a, nil
}

func (in *Input) check() error {
	if in.Slot == 0 {
		in.Slot = disk.DefaultSlot
	}
	if in.Verity == 0 {
		in.Verity = disk.DefaultVerity
	}
	if in.Log == nil {
		in.Log = slog.New(slog.DiscardHandler)
	}
	in.Created = in.Created.UTC().Truncate(time.Second)
	switch {
	case in.Kernel.Version == "" || in.Kernel.Image == "":
		return errors.New("the tree has no kernel; add one to the recipe")
	case in.Signer == nil || in.Cert == nil:
		return errors.New("no Secure Boot key to sign with; create one with roost keys init")
	case in.Cache == nil || in.Store == nil:
		return errors.New("no cache or store")
	case in.Created.Unix() <= 0:
		return errors.New("no creation time")
	}
	return nil
}

func image(ctx context.Context, in Input) (*Artifacts, error) {
	s := stages{cache: in.Cache, log: in.Log}
	a := &Artifacts{}
	var root rootImage
	group, gctx := errgroup.WithContext(ctx)
	group.Go(func() (err error) { root, err = makeRoot(gctx, s, in); return err })
	group.Go(func() (err error) {
		a.Initrd, err = makeInitrd(gctx, s, in)
		if err != nil {
			return fmt.Errorf("initrd: %w", err)
		}
		return nil
	})
	group.Go(func() (err error) { a.Loader, err = signLoader(gctx, s, in); return err })
	if err := group.Wait(); err != nil {
		return nil, err
	}
	a.Root = root.data
	a.RootZstd = root.packed
	a.Verity = root.verity
	if a.Root.Size > in.Slot || a.Verity.Size > in.Verity {
		return nil, fmt.Errorf("root image of %d bytes and verity data of %d do not fit the slot's %d and %d; enlarge the recipe's slot or remove files",
			a.Root.Size, a.Verity.Size, in.Slot, in.Verity)
	}

	group, gctx = errgroup.WithContext(ctx)
	group.Go(func() (err error) { a.SBOM, err = makeSBOM(gctx, s, in); return err })
	group.Go(func() (err error) {
		a.UKI, err = makeUKI(gctx, s, in, a.Initrd, root.hash)
		return err
	})
	group.Go(func() (err error) {
		a.VerityZstd, err = compress(gctx, s, a.Verity)
		return err
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	if a.UKI.Size > maxUKI {
		return nil, fmt.Errorf("UKI of %d bytes is larger than %d; put fewer modules into the initrd, "+
			"or drop firmware in kernel.firmwareFiles",
			a.UKI.Size, maxUKI)
	}

	modules, err := chooseModules(in)
	if err != nil {
		return nil, err
	}
	a.Release = describe(in, a, root.hash)
	a.Release.Drivers = modules.drivers
	a.Document, err = a.Release.Encode()
	if err != nil {
		return nil, err
	}
	a.Provenance, err = makeProvenance(ctx, s, in, a)
	return a, err
}

// commandLine returns the kernel command line of the UKI. panic=10 reboots after a panic, so that a trial boot is
// counted. gpt_auto=no leaves mounting the EFI system partition to the updater, which checks it first. Both consoles
// are listed because a machine may have either. import_credentials=no ignores the unsigned credentials of the ESP
// and the firmware, which could add units.
func commandLine(in Input, rootHash string) string {
	serial := "console=" + images.ArchitectureOf(in.Architecture).Console + ",115200"
	args := append([]string{"roothash=" + rootHash, "panic=10", "systemd.gpt_auto=no", "systemd.import_credentials=no",
		"console=tty0", serial}, in.Arguments...)
	return strings.Join(args, " ")
}

// describe returns the release document.
func describe(in Input, a *Artifacts, rootHash string) *images.Release {
	part := func(f File) images.Part { return images.Part{Digest: f.Digest, Size: f.Size} }
	layout := disk.Layout{Slot: in.Slot, Verity: in.Verity}
	return &images.Release{
		Schema: images.Schema, Name: in.Name, Version: in.Version, Architecture: in.Architecture,
		Created: in.Created, Lock: in.Lock,
		Kernel: in.Kernel.Version, CommandLine: commandLine(in, rootHash), RootHash: rootHash,
		UKI: part(a.UKI), Loader: part(a.Loader), Root: part(a.Root), Verity: part(a.Verity),
		Needs: images.Needs{
			Slot: in.Slot, Verity: in.Verity, ESP: disk.DefaultESP, Disk: layout.MinSize() + in.State,
			Memory: in.Memory,
		},
		Update: in.Update, Gates: in.Gates, Units: in.Units, Declaration: in.Declaration, Addons: in.Addons,
		Signers: signersOf(in), KeyUpdates: in.KeyUpdates,
	}
}

// rootImage is a root image with its hash tree.
type rootImage struct {
	data, packed, verity File
	hash                 string
}
