package spec

import "testing"

func TestFencingTimes(t *testing.T) {
	for f, valid := range map[Fencing]bool{
		{}: true, {Silence: "1m30s", BootTime: "4h"}: true,
		{Silence: "9s"}: false, {Silence: "60"}: false, {BootTime: "-20m"}: false, {BootTime: "5h"}: false,
	} {
		if err := f.validate(); (err == nil) != valid {
			t.Errorf("%+v: %v", f, err)
		}
	}
}
