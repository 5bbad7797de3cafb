package command

import (
	"strings"
	"testing"

	"roost/appliance/lab/provision"
)

func TestDescribeSiteAsksToSelectLab(t *testing.T) {
	for _, c := range []struct {
		selection
		export, flag bool
	}{
		{selection{"", []string{"lab"}}, false, false},
		{selection{"lab", []string{"lab"}}, false, false},
		{selection{"", []string{"shop"}}, true, true},
		{selection{"lab", []string{"shop"}}, true, false},
		{selection{"hub:shop", []string{"lab"}}, true, true},
	} {
		var out strings.Builder
		describeSite(&out, "lab", c.selection, &provision.Site{})
		if strings.Contains(out.String(), "export ROOST_SITE=lab\n") != c.export ||
			strings.HasSuffix(out.String(), " --site lab\n") != c.flag {
			t.Errorf("%+v:\n%s", c.selection, &out)
		}
	}
}

func TestDescribeSiteNamesFailedHosts(t *testing.T) {
	var out strings.Builder
	describeSite(&out, "lab", selection{}, &provision.Site{Failed: []string{"worker-0"}})
	if !strings.Contains(out.String(), "Host worker-0 has failed; roost host health worker-0 --site lab shows why.") {
		t.Errorf("got:\n%s", &out)
	}
}
