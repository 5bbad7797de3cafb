package program

import (
	"context"
	"os"
	"os/exec"
	"strings"
)

// GoFor prepares the installed go command to compile without cgo for a platform, such as windows/amd64.
func GoFor(ctx context.Context, platform string, args ...string) *exec.Cmd {
	system, architecture, _ := strings.Cut(platform, "/")
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+architecture)
	return cmd
}
