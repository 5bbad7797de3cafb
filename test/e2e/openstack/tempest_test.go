package openstack

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/cloudimage"
	"roost/test/e2e"
)

// TestTempest runs the smoke tests of Debian's Tempest, which log in to their VMs. No test is edited or retried.
func TestTempest(t *testing.T) {
	startTempest(t, "openstack/tempest").run("smoke", `\[.*\bsmoke\b.*\]`)
}

// sharedNetwork lets the classes of tests use the site's network. A router for each would cost much CPU time.
const sharedNetwork = "OS_AUTH__CREATE_ISOLATED_NETWORKS=false"

func TestTempestAPIs(t *testing.T) {
	s := startTempest(t, "openstack/tempest-apis")
	for _, service := range []string{"image", "network", "volume"} {
		s.run(service, `^tempest\.api\.`+service+`\.`, sharedNetwork)
	}
}

func TestTempestCompute(t *testing.T) {
	startTempest(t, "openstack/tempest-compute").run("compute", `^tempest\.api\.compute\.(?!servers\.)`, sharedNetwork)
}

func TestTempestServers(t *testing.T) {
	startTempest(t, "openstack/tempest-servers").run("servers", `^tempest\.api\.compute\.servers\.`, sharedNetwork)
}

// tempest is a site of one host with Ceph, and the means to test it.
type tempest struct {
	*site
	root string // of Tempest's programs
}

func startTempest(t *testing.T, scenario string) *tempest {
	t.Helper()
	s := &tempest{site: start(t, scenario)}
	s.Step("unpack Tempest, and build its guest", s.unpack)
	s.Build("1", "cloud-ceph")
	s.MakeSingle(lab.Spec{Disks: []int64{100 << 30}, ExtraNICs: 1},
		"--personality", "all-in-one", "--openstack", "--ceph", s.Disk(1), "--ceph-copies", "1")
	s.BringUp(append(cloudComponents(), "ceph")...)
	s.Step("declare a network with a router", s.declareOutside)
	s.Step("add images and flavors, and configure Tempest", s.configure)
	return s
}

func (s *tempest) unpack(ctx context.Context) error {
	script, err := os.ReadFile("testdata/tempest-root.sh")
	cache, missing := os.UserCacheDir()
	if err := errors.Join(err, missing); err != nil {
		return err
	}
	s.root = filepath.Join(cache, "roost-tempest", fmt.Sprintf("%.8x", sha256.Sum256(script)))
	return cloudimage.Make(ctx, s.root, string(script), s.Output())
}

func (s *tempest) configure(ctx context.Context) error {
	var images [2]struct{ ID string }
	var outside struct{ ID string }
	for i := range images {
		name := fmt.Sprint("guest-", i)
		if err := s.verbs(ctx, "image add "+name+" "+filepath.Join(s.root, "srv/guest.raw")); err != nil {
			return err
		}
		if err := s.openstack(ctx, &images[i], "image", "show", name); err != nil {
			return err
		}
		if err := s.openstack(ctx, nil, words(fmt.Sprintf("flavor create %s --id %d --ram %d --disk 1", name, 101+i,
			192+32*i))...); err != nil {
			return err
		}
	}
	extensions, err := s.openstackText(ctx, words("extension list --network -f value -c Alias")...)
	config, missing := os.ReadFile("testdata/tempest.conf")
	if err != nil {
		return err
	}
	if missing != nil {
		return missing
	}
	if err := s.openstack(ctx, &outside, "network", "show", "outside"); err != nil {
		return err
	}
	config = fmt.Appendf(config, "[compute]\nimage_ref = %s\nimage_ref_alt = %s\n[network]\npublic_network_id = %s\n"+
		"[network-feature-enabled]\napi_extensions = %s\n",
		images[0].ID, images[1].ID, outside.ID, strings.Join(words(extensions), ","))
	if err := os.WriteFile(s.Path("cloud", "tempest.conf"), config, 0o644); err != nil {
		return err
	}
	return e2e.Tool(ctx, "cp", "testdata/tempest-excluded", s.Path("cloud", "excluded"))
}

// run is the step that runs the tests which match a regular expression of Python.
func (s *tempest) run(name, selection string, env ...string) {
	s.T.Helper()
	s.Step("Tempest: "+name, func(ctx context.Context) error {
		s.AllowIdle(15 * time.Minute) // a test may wait several times for five minutes
		script, err := filepath.Abs("testdata/tempest-run.sh")
		log, failed := s.CreateLog(name + ".log")
		if err := errors.Join(err, failed); err != nil {
			return err
		}
		defer log.Close()
		var out strings.Builder
		cmd := exec.CommandContext(ctx, "unshare", "--mount", "--pid", "--kill-child", "sh", script, s.root,
			"--concurrency", "3", "--regex", selection)
		cmd.Dir = s.Path("cloud")
		cmd.Env = append(env, "PATH=/usr/sbin:/usr/bin", "LC_ALL=C.UTF-8")
		cmd.Stdout = io.MultiWriter(log, &out, s.Output())
		cmd.Stderr = cmd.Stdout
		failed = s.Run(cmd)
		figure, err := judgeTempest(out.String())
		s.Figure(name, figure)
		return errors.Join(err, failed)
	})
}

var tempestResult = regexp.MustCompile(`(?m)^\{\d+\} (.*) \.\.\. (ok|FAILED|SKIPPED)(.*)$`)

// tempestSkips has the reasons with which a test or a class of tests may skip itself.
var tempestSkips = []string{
	// Roost does not have these services and features.
	`(?i)swift`, `Cinder backup`, `Cinder multi-backend`, `(?i)encrypted volume`, `multi-attach`, `Swapping volumes`,
	`Change password`, `personality`, `SPICE`, `glance caching`, `glance-download`, `only one store`,
	`show_multiple_locations`, `DHCP agent`, `(?i)(dvr|ip-substring-filtering|metering|tag) extension`,
	// The lab is not set up for these.
	`(?i)less than 2 compute nodes`, `image_remote`, `Found shared networks`, `Only owner network`,
	`Manage (volume|snapshot) tests`, `Image format testing`, `Stable rescue`, `certified_image_ref`,
	// These skip themselves on any current OpenStack.
	`Skipped until bug`, `Neutron (allows duplicate names|does not check)`, `Image format enforcement`, `nova-network`,
}

// judgeTempest counts the results. It fails unless each test has passed or has skipped itself for a listed reason.
func judgeTempest(output string) (figure string, err error) {
	var errs []error
	passed := 0
	skipped := 0
	for _, result := range tempestResult.FindAllStringSubmatch(output, -1) {
		allows := func(reason string) bool { return regexp.MustCompile(reason).MatchString(result[3]) }
		switch {
		case result[2] == "ok":
			passed++
		case result[2] == "SKIPPED" && slices.ContainsFunc(tempestSkips, allows):
			skipped++
		default:
			errs = append(errs, errors.New(result[0]))
		}
	}
	figure = fmt.Sprintf("%d of %d passed; %d tests or classes do not apply", passed, passed+len(errs), skipped)
	if passed == 0 {
		errs = append(errs, errors.New("no test has passed"))
	}
	return figure, errors.Join(errs...)
}
