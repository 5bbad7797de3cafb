package command

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/images"
)

// execute runs a command for the site without a terminal, and returns its output and its notes.
func (s *earlierSite) execute(c *cobra.Command, args ...string) (stdout, stderr string, err error) {
	var out, notes strings.Builder
	c.PersistentFlags().String("site", s.file, "")
	c.SilenceUsage = true
	c.SilenceErrors = true
	c.SetIn(strings.NewReader(""))
	c.SetOut(&out)
	c.SetErr(&notes)
	c.SetArgs(args)
	err = c.ExecuteContext(s.t.Context())
	return out.String(), notes.String(), err
}

func TestInstallationCannotSkipRelease(t *testing.T) {
	for _, test := range []struct {
		running, version string
		refused          bool
	}{{release03, "5", true}, {release03, "4", false}, {release04, "5", false}} {
		s := newEarlierSite(t, test.running)
		s.responses["/v1/site"] = "{}"
		out, _, err := s.execute(Release(), "push", s.source, "--release", test.version)
		s.check(err)
		digest := out[strings.Index(out, "sha256:") : len(out)-1]
		_, _, use := s.execute(Release(), "use", digest)
		_, _, push := s.execute(Release(), "push", s.source, "--release", test.version, "--current")
		_, _, approve := s.execute(Host(), "approve", "new", "--personality", "worker", "--release", digest)
		for _, err := range []error{use, push, approve} {
			refused := api.Conflict.In(err) && strings.Contains(err.Error(), images.ErrSkippedRelease.Error())
			if refused != test.refused || !refused && err != nil {
				t.Errorf("%+v: %v", test, err)
			}
		}
		if test.refused && len(s.changes) > 0 {
			t.Errorf("the site has got the requests %v", s.changes)
		}
	}
}
