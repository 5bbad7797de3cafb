package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/chromedp/chromedp"
)

// TrustAuthority has a person's browser know an authority (NSS, the database that Chromium shares with others).
func TrustAuthority(ctx context.Context, home, authority string) error {
	place := filepath.Join(home, ".pki", "nssdb")
	if err := os.MkdirAll(place, 0o700); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"-N", "-d", "sql:" + place, "--empty-password"},
		{"-A", "-d", "sql:" + place, "-n", "site", "-t", "C,,", "-i", authority},
	} {
		if out, err := exec.CommandContext(ctx, "certutil", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("certutil %s: %w: %s", strings.Join(args, " "), err, out)
		}
	}
	return nil
}

// InNamespace starts a browser in a network namespace.
func InNamespace(name string) chromedp.ExecAllocatorOption {
	return chromedp.ModifyCmdFunc(func(cmd *exec.Cmd) {
		cmd.Path, cmd.Args = "/usr/sbin/ip", append([]string{"ip", "netns", "exec", name}, cmd.Args...)
	})
}
