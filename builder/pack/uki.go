package pack

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"roost/images"
	"roost/images/uki"
	"roost/images/uki/authenticode"
)

// makeUKI assembles the UKI and signs it.
func makeUKI(ctx context.Context, s stages, in Input, initrd File, rootHash string) (File, error) {
	osRelease, err := osReleaseOf(in)
	if err != nil {
		return File{}, err
	}
	stub, err := digestFile(in.Stub)
	if err != nil {
		return File{}, err
	}
	line := commandLine(in, rootHash)
	sbat := sbatOf(in)
	key := keyOf("uki 4", string(stub), osRelease, line, sbat, in.Kernel.Version, string(in.Kernel.Image),
		string(initrd.Digest), string(in.Signers.PolicyID()), string(in.Cert.Raw))
	return s.one(ctx, "UKI", key, func(w io.Writer) error {
		p := uki.Parts{OSRelease: osRelease, CommandLine: line, Uname: in.Kernel.Version, SBAT: sbat, Policy: in.Policy}
		var err error
		p.Stub, err = os.ReadFile(in.Stub)
		if err != nil {
			return err
		}
		p.Kernel, err = in.Store.ReadFile(in.Kernel.Image)
		if err != nil {
			return err
		}
		if !bytes.HasPrefix(p.Kernel, []byte("MZ")) { // the stub would return, which not every host survives
			return fmt.Errorf("the kernel %s is not an EFI program; use one that has CONFIG_EFI_STUB, and is not "+
				"compressed as a whole", in.Kernel.Version)
		}
		p.Initrd, err = os.ReadFile(initrd.Path)
		if err != nil {
			return err
		}
		image, err := uki.Assemble(p)
		if err != nil {
			return err
		}
		return writeSigned(w, in, image)
	})
}

// signersOf returns the signers for the release document, which names the policy key only if the image can use it.
func signersOf(in Input) *images.Signers {
	if in.Signers == nil {
		return nil
	}
	signers := *in.Signers
	for _, program := range images.EncryptionPrograms() {
		if _, ok := in.Tree.Lookup(program); !ok {
			signers.Policy = ""
		}
	}
	return &signers
}

func sign(ctx context.Context, s stages, in Input, name, path string, digest images.Digest) (File, error) {
	key := keyOf("sign 1", string(digest), string(images.DigestOf(in.Cert.Raw)))
	return s.one(ctx, name, key, func(w io.Writer) error {
		program, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return writeSigned(w, in, program)
	})
}

func writeSigned(w io.Writer, in Input, program []byte) error {
	signed, err := authenticode.Sign(program, in.Signer, in.Cert)
	if err == nil {
		_, err = w.Write(signed)
	}
	return err
}

// osReleaseOf returns the os-release of the tree: systemd-boot sorts UKIs by it, so the two must not differ.
func osReleaseOf(in Input) (string, error) {
	const path = "/usr/lib/os-release"
	e, ok := in.Tree.Lookup(path)
	if !ok {
		return "", fmt.Errorf("the tree has no %s", path)
	}
	text, err := in.Store.ReadFile(e.Blob)
	if err != nil {
		return "", fmt.Errorf("cannot read %s: %w", path, err)
	}
	lines := strings.Split(string(text), "\n")
	for _, want := range []string{"IMAGE_ID=roost-" + in.Name, "IMAGE_VERSION=" + string(in.Version)} {
		if !slices.Contains(lines, want) {
			return "", fmt.Errorf("%s has no line %s: the tree belongs to another release", path, want)
		}
	}
	return string(text), nil
}

// sbatOf returns our line of the SBAT metadata (shim's SBAT.md): component, generation, vendor, package, version, URL.
func sbatOf(in Input) string {
	return fmt.Sprintf("roost,1,Roost,%s,%s,https://roost.local/\n", in.Name, in.Version)
}
