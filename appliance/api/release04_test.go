package api

import (
	"reflect"
	"testing"
	"time"
)

// TestAddCodes has the sentences as release 0.4 writes them.
func TestAddCodes(t *testing.T) {
	const (
		rollback    = "configuration 7 was rolled back: taken; the host keeps its previous network"
		unreachable = "configuration 8 made the controller unreachable and was rolled back; the host keeps it"
		noRoute     = "cannot GET /v1/operations: no such route; /v1/openapi.json lists them"
		unknown     = `cannot read request: unknown field "now"`
		retired     = "cannot trust this controller: it was retired from site a"
		screen      = "cannot use the machine: it needs the code on its screen"
		silent      = "no report since 2027-01-08T12:00:00Z"
		onTrial     = "the control plane runs for 25s; on trial it has to for 30s"
		lost        = "the site has lost the disks of VMs; run roost backup restore --all"
		pods        = "pods with local volumes, which keep their data: n/db-0"
		held        = "held back by ceph-damaged on ceph, or continue with roost update resume --despite ceph-damaged"
		window      = "waiting for the update window; roost update resume --now ignores the window"
		release     = "release edge 2, which the other controllers still fetch"
		tookOver    = "took over from a, which failed (epoch 4)"
		watchdog    = "cannot use the watchdog: none"
	)
	host := func(code Code, reason string) *Host {
		return &Host{HostStatus: HostStatus{Reason: reason, ReasonCode: code}}
	}
	offline := host(CodeNoReport, silent)
	offline.SilentSince = time.Date(2027, 1, 8, 12, 0, 0, 0, time.UTC)
	gate := func(code Code, problem string) *Report {
		findings := []Finding{{Kind: GateFinding, Name: "ceph", Problem: problem, Code: code}}
		return &Report{HostReport: HostReport{Findings: findings}}
	}
	impact := func(pinned, shutDown []string) *Report {
		return &Report{HostReport: HostReport{Stop: &RestartImpact{
			Stops: []string{"the Kubernetes API", pods}, Workloads: []string{"2 pods", "virtual machines db"},
			Pinned: pinned, ShutDown: shutDown,
		}}}
	}
	unsaved := []string{"the content of volume/a", "3 more"}
	for _, c := range []struct{ value, want any }{
		{&Problem{Kind: NotFound, Detail: noRoute}, &Problem{Kind: NotFound, Detail: noRoute, Code: CodeNoRoute}},
		{&Problem{Kind: Invalid, Detail: noRoute}, &Problem{Kind: Invalid, Detail: noRoute}},
		{&Problem{Kind: Invalid, Detail: unknown}, &Problem{Kind: Invalid, Detail: unknown, Code: CodeUnknownField}},
		{&Problem{Kind: Denied, Detail: retired}, &Problem{Kind: Denied, Detail: retired, Code: CodeControllerRetired}},
		{&Problem{Detail: screen}, &Problem{Detail: screen, Code: CodeScreenCodeNeeded}},
		{&Problem{Detail: screen, Code: CodeCanceled}, &Problem{Detail: screen, Code: CodeCanceled}},
		{host("", silent), offline},
		{host("", "locked by ann"), host(CodeLocked, "locked by ann")},
		{host("", "leaving the site, locking"), host(CodeLocked, "leaving the site, locking")},
		{host("", "its network is on trial; locking"), host("", "its network is on trial; locking")},
		{&AdminResult{}, &AdminResult{}},
		{
			&List[Host]{Items: []Host{*host("", "rejoining the site")}},
			&List[Host]{Items: []Host{*host(CodeRejoining, "rejoining the site")}},
		},
		{
			&Host{ConfigStatus: ConfigStatus{ConfigError: rollback}},
			&Host{ConfigStatus: ConfigStatus{ConfigError: rollback, RolledBack: 7}},
		},
		{
			&Report{ConfigStatus: ConfigStatus{ConfigError: unreachable}},
			&Report{ConfigStatus: ConfigStatus{ConfigError: unreachable, RolledBack: 8}},
		},
		{gate("", onTrial), gate(CodeControlPlaneOnTrial, onTrial)},
		{gate("", "ceph has not started yet"), gate(CodeNotStarted, "ceph has not started yet")},
		{
			&Report{Components: []Component{{Reason: lost}}},
			&Report{Components: []Component{{Reason: lost, ReasonCode: CodeAwaitsRestore}}},
		},
		{impact(nil, nil), impact([]string{pods}, []string{"virtual machines db"})},
		{&Update{Reason: held}, &Update{Reason: held, ReasonCode: CodeBlockedByAlarm, BlockedBy: "ceph-damaged"}},
		{&Update{Reason: window}, &Update{Reason: window, ReasonCode: CodeOutsideWindow}},
		{
			&Update{State: Done, Reason: "aborted by ann: 1 skipped"},
			&Update{State: Done, Reason: "aborted by ann: 1 skipped", ReasonCode: CodeAborted},
		},
		{
			&Record{Subject: "host/1", Detail: "name w-0, disk sda"},
			&Record{Subject: "host/1", Detail: "name w-0, disk sda", HostName: "w-0"},
		},
		{&Record{Actor: "manager/site", Detail: tookOver}, &Record{Actor: "manager/site", Detail: tookOver, Epoch: 4}},
		{&Guard{Unarmed: watchdog}, &Guard{Unarmed: watchdog, UnarmedCode: CodeNoWatchdog}},
		{
			&Guard{Unarmed: "fencing by lease is turned off"},
			&Guard{Unarmed: "fencing by lease is turned off", UnarmedCode: CodeLeaseOff},
		},
		{
			&SiteStatus{SinglePoints: []string{release, "ceph on a"}},
			&SiteStatus{SinglePoints: []string{release, "ceph on a"}, Unreplicated: []string{release}},
		},
		{&FleetMembership{Problem: retired}, &FleetMembership{Problem: retired, ProblemCode: CodeControllerRetired}},
		{&Campaign{Reason: "paused by ann"}, &Campaign{Reason: "paused by ann", ReasonCode: CodePauseRequested}},
		{
			&CampaignSite{Reason: "its update makes no progress"},
			&CampaignSite{Reason: "its update makes no progress", ReasonCode: CodeStalled},
		},
		{
			&CampaignSite{Reason: "it no longer matches the selector"},
			&CampaignSite{Reason: "it no longer matches the selector", ReasonCode: CodeDeselected},
		},
		{
			&DataBackupStatus{Run: &BackupJob{Error: "it was canceled"}, Unsaved: unsaved},
			&DataBackupStatus{
				Run: &BackupJob{Error: "it was canceled", ErrorCode: CodeCanceled}, Unsaved: unsaved,
				UnsavedParts: []UnsavedPart{{Part: "the content", Item: "volume/a"}},
			},
		},
	} {
		for range 2 { // the second call finds the codes present
			AddCodes(c.value)
			if !reflect.DeepEqual(c.value, c.want) {
				t.Errorf("got  %#v\nwant %#v", c.value, c.want)
			}
		}
	}
}

func TestCodeOfSentence(t *testing.T) {
	for text, want := range map[string]Code{
		"the site has too many open calls":               CodeTooManyCalls,
		"w: its VM or pod has started during the backup": CodeWorkloadStarted,
		"w: the transfer was interrupted: EOF":           CodeInterrupted,
		"the site's membership does not allow this call": "",
	} {
		if got := CodeOfSentence(text); got != want {
			t.Errorf("%q has the code %q, want %q", text, got, want)
		}
	}
}
