package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// PackApplication runs roost app pack with the release's Helm, and returns the reference to the package.
func (s *Site) PackApplication(ctx context.Context, args ...string) (string, error) {
	tree, err := s.releaseTree(ctx)
	if err != nil {
		return "", err
	}
	programs := s.T.TempDir() // the release's other programs need its libraries
	if err := os.Symlink(filepath.Join(tree, "usr/bin/helm"), filepath.Join(programs, "helm")); err != nil {
		return "", err
	}
	cmd := s.Command(ctx, append([]string{"app", "pack"}, args...)...)
	cmd.Env = append(cmd.Env, "PATH="+programs+string(os.PathListSeparator)+os.Getenv("PATH"))
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = s.Output()
	if err := s.Run(cmd); err != nil {
		return "", fmt.Errorf("roost app pack %s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimSpace(out.String()), nil
}
