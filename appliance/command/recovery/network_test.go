//go:build linux

package recovery

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/backup/kit"
	"roost/appliance/client"
	"roost/appliance/command/depotarg"
	"roost/appliance/command/recovery/recoverytest"
	"roost/appliance/command/rootkey"
	"roost/appliance/control/seed"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
)

const laterURL = "https://10.77.0.5:7443"

// laterOrigin describes a controller that has joined a site of three hosts after its kit was written.
func laterOrigin() backup.Origin {
	return backup.Origin{
		Hosts: 3, URL: laterURL, BootMAC: "52:54:00:00:00:05", Personality: "controller",
		Config: &spec.Config{Schema: 1, Hostname: "controller-4", Interfaces: []spec.Interface{
			{MAC: "52:54:00:00:00:05", Addresses: []string{"10.77.0.5/24"}},
		}},
	}
}

// rewriteKit replaces the kit by one that the retired controller has signed, and that lists no retired CA.
func rewriteKit(s *recoverytest.Safe, change func(*kit.Kit)) {
	lost, err := OpenSite(&cobra.Command{}, s.Kit, "")
	s.Check(err)
	lost.kit.Retired = nil
	change(lost.kit)
	sealed, err := lost.kit.Seal(s.Retired)
	s.Check(err)
	s.Check(os.WriteFile(s.Kit, sealed, 0o600))
}

// saveContext gives the user a context that lists the retired controller.
func saveContext(s *recoverytest.Safe) {
	path, err := client.ContextPath("shop")
	s.Check(err)
	own := &client.Context{
		Site: "shop", URL: "https://10.77.0.9:7443", Root: s.Root.RootPEM(),
		Retired: []images.Digest{s.Retired.Fingerprint()},
	}
	s.Check(own.Save(path))
}

// prepareSeed prepares roost pxe serve --restore KIT, with a backup that a CA has made at the target.
func prepareSeed(s *recoverytest.Safe, by *trust.Authority, o backup.Origin) (*NetworkRestore, *seed.Config, error) {
	var content bytes.Buffer
	m := &backup.Manifest{
		Site: "shop", Host: "controller-4", Time: time.Now(), Controllers: []string{"https://10.77.0.4:7443", laterURL},
	}
	m.Origin, _ = json.Marshal(o)
	s.Check(backup.Write(&content, m, by, nil, func(io.Writer, *backup.Manifest) error { return nil }))
	c := &cobra.Command{}
	c.SetContext(s.T.Context())
	c.SetErr(s.T.Output())
	site, config, err := ReadSeed(c, s.Kit, "", "")
	s.Check(err)
	r := &NetworkRestore{
		Reader: recoverytest.SavedSite{Items: []api.DataBackup{{Kind: spec.DataSite}}, Content: content.Bytes()},
		File:   s.Kit, Site: site, MAC: "52:54:00:12:34:57", HostIsOff: true,
	}
	s.T.Cleanup(r.Close)
	return r, config, r.Prepare(c, config)
}

// TestKitOutlivesItsController also shows that nothing of such a kit is installed, because a thief could sign one.
func TestKitOutlivesItsController(t *testing.T) {
	s := recoverytest.NewSafe(t)
	rewriteKit(s, func(k *kit.Kit) { k.Site.Config.AuthorizedKeys = []string{"ssh-ed25519 AAAA former"} })
	saveContext(s)
	_, config, err := prepareSeed(s, s.Root, laterOrigin())
	s.Check(err)
	site := config.Site
	if site.Controller != laterURL || site.First.Name != "controller-4" || config.Spare ||
		site.Config.Interfaces[0].MAC != "52:54:00:12:34:57" {
		t.Errorf("the machine becomes %+v at %s, with %+v", site.First, site.Controller, site.Config.Interfaces)
	}
	if len(site.Config.AuthorizedKeys)+len(site.Operators) > 0 {
		t.Errorf("the kit grants access to %v and %v", site.Config.AuthorizedKeys, site.Operators)
	}
	_, _, err = prepareSeed(s, s.Root, backup.Origin{Hosts: 3}) // as release 0.4
	s.WantError(err, "the kit's controller has left the site")
}

func TestRestoreNamesItsState(t *testing.T) {
	s := recoverytest.NewSafe(t)
	r, config, err := prepareSeed(s, s.Root, laterOrigin())
	s.Check(err)
	if got := r.DescribeResult(config); !strings.Contains(got, filepath.Join(filepath.Dir(s.Kit), "seed")) {
		t.Errorf("got %q", got)
	}
}

// TestKitCannotHideRetirement has kits that do not resemble the user's context.
func TestKitCannotHideRetirement(t *testing.T) {
	for name, change := range map[string]func(*kit.Kit){
		"unchanged":    func(*kit.Kit) {},
		"another name": func(k *kit.Kit) { k.Site.Name = "other" },
		"another text": func(k *kit.Kit) { k.Site.Root += "\n" },
	} {
		t.Run(name, func(t *testing.T) {
			s := recoverytest.NewSafe(t)
			rewriteKit(s, change)
			saveContext(s)
			_, _, err := prepareSeed(s, s.Retired, laterOrigin())
			s.WantError(err, "a retired controller has made it")

			key, _, err := rootkey.Read(&cobra.Command{}, s.Key)
			s.Check(err)
			c := &cobra.Command{}
			c.SetIn(strings.NewReader(""))
			DefineAcceptUnsigned(c)
			_, err = readDataSource(c, s.Kit, key)
			s.WantError(err, "a controller that has left the site has signed it")
			s.Check(c.Flags().Set(acceptUnsigned, "true"))
			_, err = readDataSource(c, s.Kit, key)
			s.Check(err)
		})
	}
}

func TestRestoreUnderSudo(t *testing.T) {
	s := recoverytest.NewSafe(t)
	rewriteKit(s, func(*kit.Kit) {})
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", filepath.Join(home, ".config"))
	saveContext(s)
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("HOME", t.TempDir())
	t.Setenv("SUDO_USER", "ann")
	t.Setenv("SUDO_HOME", home)
	_, _, err := prepareSeed(s, s.Retired, laterOrigin())
	s.WantError(err, "a retired controller has made it")
	_, config, err := prepareSeed(s, s.Root, laterOrigin())
	s.Check(err)
	if !slices.Contains(config.Controllers, "https://10.77.0.9:7443") {
		t.Errorf("it probes only %v", config.Controllers)
	}
	t.Setenv("SUDO_USER", "no such user")
	t.Setenv("SUDO_HOME", "")
	_, _, err = prepareSeed(s, s.Root, laterOrigin())
	s.WantError(err, "sudo env XDG_CONFIG_HOME=DIR")
}

func TestReleaseOfRestore(t *testing.T) {
	s := recoverytest.NewSafe(t)
	key := releasetest.Key(t)
	dir := filepath.Join(t.TempDir(), "depot")
	kubernetes := func(version string) *images.Declaration {
		return images.Declare([]images.Component{{Name: images.Kubernetes, Version: version}})
	}
	digests := map[images.Version]images.Digest{"2.5": images.DigestOf([]byte("not in the depot"))}
	for version, declaration := range map[images.Version]*images.Declaration{
		"0": nil, "1": images.Declare(nil), "2": kubernetes("1.36.0"), "3": kubernetes("1.38.0"),
		"4": kubernetes("1.37.0"), "0.4": {Level: images.PreviousLevel},
	} {
		release := imagestest.Release("edge", version)
		release.Declaration = declaration
		digests[version] = depottest.Publish(t, dir, release, key).Manifest.Digest
	}
	for _, test := range []struct {
		ran            images.Version
		selector, want string
	}{
		{"2", "", "edge 2, which the site ran"},
		{"2.5", "", "edge 4, which is NOT the site's: that was edge 2.5"},
		{"2", "4", "edge 4, which is NOT the site's"},
		{"2", "3", "cannot directly follow 1.36"},
		{"2", "1", "it has no kubernetes"},
		{"2", "0.4", "an earlier version of Roost"},
		{"2", "0", "built with a Roost before 0.4"},
		{"0", "", "edge 0.4, which is NOT the site's"},
		{"", "", "edge 0.4; the backup does not name the site's release"},
		{"", "4", "select an image that was built with Roost 0.4"},
	} {
		o := laterOrigin()
		o.Config.Kubernetes = &spec.Kubernetes{}
		o.Release = &api.Release{
			Name: "edge", Version: test.ran, Digest: digests[test.ran], Declaration: kubernetes("1.36.0"),
		}
		if test.ran == "0" {
			o.Release.Declaration = nil
		}
		r, _, err := prepareSeed(s, s.Root, o)
		s.Check(err)
		if test.ran == "" {
			r.origin = &backup.Origin{}
		}
		c := &cobra.Command{}
		c.SetContext(t.Context())
		selector, err := r.SelectRelease(c, dir, test.selector)
		s.Check(err)
		var out strings.Builder
		err = depotarg.WithRelease(c, dir, selector, func(release *depot.Release) error {
			return cmp.Or(CheckInstallable(release), r.CheckRelease(&out, release))
		})
		if got := fmt.Sprint(out.String(), err); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
