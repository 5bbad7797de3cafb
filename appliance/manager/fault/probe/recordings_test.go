package probe

import (
	"cmp"
	"context"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
)

var recordings = flag.String("recordings", "testdata/recordings", "directory with reports of smartctl --json")

// TestRecordings replays reports of smartctl. A disk must be failing if and only if the text of its report shows that.
// It must be damaged if and only if its counters have grown, from a copy of the report in which they are zero.
func TestRecordings(t *testing.T) {
	names, _ := filepath.Glob(filepath.Join(*recordings, "*.json"))
	if len(names) == 0 {
		t.Fatalf("%s has no reports", *recordings)
	}
	const raw = `\w*",(?:"value":\d+,[^{}]*)?(?:"flags":\{[^}]*\},)?"raw":\{(?:"value":\d+,)?"string":"`
	failing := regexp.MustCompile(`"smart_status":\{(?:"\w+":\{[^}]*\},)?"passed":false|` +
		`"(?:Current_Pending_Sector|Pending_Sector|Offline_Unc)` + raw + `[1-9]`)
	counters := regexp.MustCompile(`("(?:media_errors|scsi_grown_defect_list|total_uncorrected_errors)":|` +
		`"(?:Reallocated_Sector|Reallocate_NAND|Retired_Block|Reported_Unc|Uncorrectable_E)` + raw + `)[1-9]\d*`)
	hasData := regexp.MustCompile(`"smart_status"|"ata_smart_attributes"`)
	unsupported := regexp.MustCompile(`"smart_support":\{[^}]*false`)
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			h := newHost(t, nil)
			report := regexp.MustCompile(`([{}\[\],:])\s+`).ReplaceAllString(string(text), "$1")
			var got string
			for _, version := range []string{counters.ReplaceAllString(report, "${1}0"), report} {
				got = h.after(healthInterval, func(_ context.Context, f *result) {
					f.health(&disk{name: "sda", id: "disk/sda"}, parseSmartReport([]byte(version), nil).health())
				})
			}
			t.Log(cmp.Or(got, "healthy"))
			for kind, want := range map[string]bool{
				"disk-failing": failing.MatchString(report), "disk-damaged": counters.MatchString(report),
				"disk-health-unknown": !hasData.MatchString(report) || unsupported.MatchString(report),
			} {
				if strings.Contains(got, kind) != want {
					t.Errorf("%s is raised: %v", kind, !want)
				}
			}
		})
	}
}

// TestDamage follows a SAS disk, which shows its errors only in a log.
func TestDamage(t *testing.T) {
	h := newHost(t, nil)
	h.setDisks(api.Disk{Path: "/dev/sda", Serial: "S1", Bus: "scsi"})
	setErrors := func(n string) {
		h.installSmartctl(`[[ $* == *--log=error* ]] && log='"write": {"total_uncorrected_errors": ` + n + `}'
echo '{"device": {"protocol": "SCSI"}, "smart_status": {"passed": true}, "scsi_error_counter_log": {'$log'}}'`)
	}
	l := &healthProbe{probes: h.Probes}
	setErrors("5")
	h.want("old errors", h.after(0, l.check))
	setErrors("0")
	h.want("a wrong reading", h.after(healthInterval, l.check))
	h.save("test", h.past)
	h.set(map[string]string{"proc/sys/kernel/random/boot_id": "next"})
	h.past = h.load("test")
	l = &healthProbe{probes: h.Probes}
	setErrors("7")
	const damaged = "warning disk-damaged disk/S1: worker-0: the error counts of disk sda (S1) grew by 2 in 7 days; " +
		"uncorrected write errors in all: 7"
	h.want("new errors after a restart", h.after(healthInterval, l.check), damaged)
	h.want("after six days", h.after(6*day, l.check), damaged)
	h.want("after a week", h.after(day, l.check))
}
