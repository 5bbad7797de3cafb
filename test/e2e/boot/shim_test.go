package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/images"
	"roost/images/uki"
	"roost/test/e2e"
	"roost/updater/boot"
)

// microsoftVars enables Secure Boot, and trusts only Microsoft's certificates.
const microsoftVars = "/usr/share/OVMF/OVMF_VARS_4M.ms.fd"

// TestShim boots a release with Debian's shim on firmware that does not have our keys.
func TestShim(t *testing.T) {
	s := start(t, "firmware/shim")
	s.Build("1", "edge-shim")
	s.Step("make the lab and the media", func(ctx context.Context) error {
		if err := s.MakeLab(ctx); err != nil {
			return err
		}
		if err := s.checkSBAT(ctx); err != nil {
			return err
		}
		if err := s.Roost(ctx, "image", "disk", s.Depot("1"), s.Path("edge.disk")); err != nil {
			return err
		}
		if err := s.Roost(ctx, "image", "iso", s.Depot("1"), s.Path("edge.iso")); err != nil {
			return err
		}
		return s.Roost(ctx, "keys", "enroll", s.Fixture.Keys, s.Depot("1"), s.Path("keys.iso"))
	})
	s.Step("shim refuses the loader, and MokManager enrolls the certificate from the medium", s.enrollMOK)
	s.Step("the disk boots, with signed add-ons only", s.bootShimDisk)
	s.Step("the ISO image boots", func(ctx context.Context) error {
		return s.bootAll(ctx, map[*lab.Spec][]action{
			{Name: "stick", Vars: s.Path("mok.fd"), Medium: s.Path("edge.iso"), MediumFirst: true}: {
				prints("into memory"),
			},
		})
	})
	s.Step("PXE is refused without the certificate; PXE and HTTP boot with it", s.bootShimNetwork)
}

// checkSBAT applies the updater's check of revocations to the real shim.
func (s *site) checkSBAT(ctx context.Context) error {
	r, err := s.Open(ctx, "1")
	if err != nil {
		return err
	}
	body, _, err := r.Content(ctx, images.KindLoader)
	if err != nil {
		return err
	}
	defer body.Close()
	loader, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	s.Figure("boot loader", uki.LoaderVersion(loader))
	shim := uki.ShimOf(loader)
	level, err := shim.Level()
	s.Figure("its SBAT level", fmt.Sprintf("%q", level))
	if (level + "shim,999\n").Check(shim.Program) == nil {
		return errors.New("a higher level does not revoke shim")
	}
	if err != nil {
		return err
	}
	if err := level.Check(shim.Program); err != nil {
		return err
	}
	return level.Check(loader)
}

// answers waits for each text on the console in turn, and types the keys after it.
func (s *site) answers(dialog ...string) action {
	return func(ctx context.Context, m *lab.Machine) error {
		in, keyboard := io.Pipe()
		detached := make(chan error)
		go func() { detached <- m.Console(ctx, in, io.Discard) }()
		var err error
		for seen := 0; len(dialog) > 0 && err == nil; dialog = dialog[2:] {
			err = s.Poll(ctx, 200*time.Millisecond, func() error {
				log, err := os.ReadFile(m.ConsoleLog())
				if err != nil || !bytes.Contains(log[seen:], []byte(dialog[0])) {
					return errors.Join(fmt.Errorf("the console does not show %q", dialog[0]), err)
				}
				seen = len(log)
				_, err = io.WriteString(keyboard, dialog[1])
				return err
			})
		}
		return errors.Join(err, keyboard.Close(), <-detached)
	}
}

func (s *site) enrollMOK(ctx context.Context) error {
	const enter, down = "\r", "\x1b[B"
	return s.bootAll(ctx, map[*lab.Spec][]action{
		{Name: "mok", Vars: microsoftVars, Medium: s.Path("keys.iso"), MediumFirst: true}: {
			s.answers("Verification failed", enter, "Press any key", enter, "Enroll hash from disk", down+enter,
				"ROOST", enter, "roost.cer", down+enter, "View key 0", down+enter,
				"Enroll the key", down+enter, "Reboot", ""),
			func(ctx context.Context, m *lab.Machine) error {
				vars := filepath.Join(filepath.Dir(m.DiskPath()), "vars.fd")
				if err := m.PowerOff(); err != nil {
					return err
				}
				return e2e.Tool(ctx, "cp", vars, s.Path("mok.fd"))
			},
		},
	})
}

func (s *site) bootShimDisk(ctx context.Context) error {
	r, err := s.Open(ctx, "1")
	if err != nil {
		return err
	}
	d := r.Document
	v := &addonVM{site: s, release: d, uki: boot.UKI{Base: "edge_2.2.0", Digest: d.UKI.Digest, Size: d.UKI.Size}}
	v.machine, err = s.Lab.Add(lab.Spec{Name: "disk", Image: s.Path("edge.disk"), Vars: s.Path("mok.fd")})
	if err != nil {
		return err
	}
	return v.trySigned(ctx)
}

func (s *site) bootShimNetwork(ctx context.Context) error {
	serving, stop := context.WithCancel(ctx)
	defer stop()
	log, err := s.CreateLog("pxe.log")
	if err != nil {
		return err
	}
	defer log.Close()
	server := s.Command(serving, "pxe", "serve", "--depot", s.Depot("1"), "--state", s.Path("pxe"),
		"-i", lab.Bridge+"=dhcp:10.77.0.100-10.77.0.199")
	server.Stdout = log
	server.Stderr = log
	if err := s.Lab.Start(server); err != nil {
		return err
	}
	refused := []action{s.answers("Verification failed", "\r", "Press any key", "")}
	found := []action{prints(", boot server ")}
	err = s.bootAll(ctx, map[*lab.Spec][]action{
		{Name: "refused", Vars: microsoftVars}:                 refused,
		{Name: "pxe", Vars: s.Path("mok.fd")}:                  found,
		{Name: "http", Vars: s.Path("mok.fd"), HTTPBoot: true}: found,
	})
	stop()
	_ = server.Wait() // it was stopped
	return err
}
