package cluster

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"roost/test/cloudimage"
	"roost/test/e2e"
)

// TestQuickStart types the commands of the quick start's cloud.
func TestQuickStart(t *testing.T) {
	out := startQuickStart(t, "quickstart/cloud").typeSection("Break a cloud of three hosts")
	if writers := regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d c\d$`).FindAllString(out, -1); len(writers) != 3 {
		t.Errorf("the volume was written by %q, want three hosts in turn", writers)
	}
}

// TestQuickStartVM types the commands of the quick start's VM. An image from Debian's packages replaces the download.
func TestQuickStartVM(t *testing.T) {
	s := startQuickStart(t, "quickstart/vm")
	s.Step("build a cloud image of Debian", func(ctx context.Context) error {
		image, err := cloudimage.Build(ctx, s.Output())
		if err != nil {
			return err
		}
		return e2e.Tool(ctx, "qemu-img", "convert", "-O", "qcow2", image, s.Path("debian.qcow2"))
	})
	if out := s.typeSection("Run a VM"); !strings.HasSuffix(out, "Linux web\n") {
		t.Errorf("the guest has not printed its name:\n%s", out)
	}
}

// startQuickStart starts a scenario, and removes the lab of the page after that has ended and is no longer held.
func startQuickStart(t *testing.T, scenario string) (s *site) {
	t.Helper()
	t.Cleanup(func() {
		if s == nil { // another scenario is selected
			return
		}
		if _, err := s.typeIn(context.Background(), s.Path("bin", "roost"), "lab", "down"); err != nil {
			t.Error(err)
		}
	})
	return start(t, scenario)
}

// typeSection are the steps that type a section of the quick start, except its downloads, in a directory of its own.
// It returns the output in the lab's shell. The page names the default lab, so no other lab of that name may be up.
func (s *site) typeSection(title string) (out string) {
	t := s.T
	t.Helper()
	page, err := os.ReadFile(filepath.Join(s.Fixture.Source, "docs", "start", "quickstart.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+title+"\n")
	section, _, _ = strings.Cut(strings.ReplaceAll(section, "\ncurl ", "\n# curl "), "\n## ")
	var script string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		script += strings.ReplaceAll(block[1], `sudo env PATH="$PATH" `, "") // the test is root
	}
	before, inside, found := strings.Cut(script, "roost lab exec -- bash\n")
	if !found {
		t.Fatal("the page opens no shell in the lab")
	}
	roost := s.Path("bin", "roost")
	s.Step("compile roost", func(ctx context.Context) error {
		s.AllowIdle(25 * time.Minute) // the compiler is silent
		if err := os.Mkdir(s.Path("bin"), 0o755); err != nil {
			return err
		}
		return e2e.Compile(ctx, s.Fixture.Source, ".", roost)
	})
	s.Step("build the release, and start the lab", func(ctx context.Context) error {
		before = strings.Replace(before, "roost build ", "roost build --source '"+s.Fixture.Source+"' ", 1)
		_, err := s.typeIn(ctx, "bash", "-exc", "roost keys init\n"+before)
		return err
	})
	s.Step("type the commands in the lab", func(ctx context.Context) (err error) {
		s.AllowIdle(10 * time.Minute) // the loops of the page print the same lines
		out, err = s.typeIn(ctx, roost, "lab", "exec", "--", "bash", "-exc", inside)
		return err
	})
	return out
}

// typeIn runs a command as a newcomer, and returns its standard output.
func (s *site) typeIn(ctx context.Context, args ...string) (string, error) {
	var out strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = s.Path()
	cmd.Stdout = io.MultiWriter(&out, s.Output())
	cmd.Stderr = s.Output()
	cmd.Env = append(os.Environ(), "PATH="+s.Path("bin")+":"+os.Getenv("PATH"), "XDG_CONFIG_HOME="+s.Path("config"),
		"XDG_STATE_HOME="+s.Path("state"), "KUBECACHEDIR="+s.Path("kube"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err := cmd.Run()
	return out.String(), err
}
