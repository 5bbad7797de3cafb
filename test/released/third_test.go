package released

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/lab/redfish"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/manager/service"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/guard"
	"roost/images"
	"roost/images/depot"
	"roost/updater"
)

// openThird opens the site and the hub in testdata/third.tar.zst, which release 0.3 (b54c818) wrote:
//
//   - controller-0, with its store, depot, graphs, placement, voter orders and uplink;
//   - worker-0, with a VLAN, a BMC, and release 2.1 staged;
//   - hub, with this site and a silent one, their alarms, a receiver, two finished campaigns and a paused one;
//   - in operator: the root key, the fleet key, backups of the site and the hub, and the configuration directories
//     of the admin ann, the reader bob, and dave, who was removed;
//   - answers.json and hub-answers.json, the responses of that release after a restart, and time, when it stopped.
//
// The site has three service groups, a renewed CA, an order from the hub, and the fenced host worker-1. To write the
// data again, in a checkout of b54c818:
//
//	git apply third.patch
//	THIRD=DIR go test ./test/site -run 'TestThird$'
//	tar -C DIR --sort=name --owner=0 --group=0 --numeric-owner -I 'zstd -9 --long=27' -cf third.tar.zst .
func openThird(t *testing.T) *storedSite {
	t.Helper()
	return openFleet(t, "third.tar.zst", "127.35.0.")
}

// openFleet opens a site with a hub, and serves the BMC of its worker.
func openFleet(t *testing.T, file, network string) *storedSite {
	t.Helper()
	s := openStored(t, file, network)
	s.answers.derived = []string{"reason", "problem", "title", "remedy", "next", "checked", "siteEpoch"}
	// The first service group is not stored: it describes the term of the active controller.
	groups := s.answers.byPath["/v1/services"].(map[string]any)
	groups["items"] = groups["items"].([]any)[1:]
	alarms := s.answers.byPath["/v1/alarms?all=true"].(map[string]any)
	alarms["items"] = slices.DeleteFunc(alarms["items"].([]any), func(alarm any) bool {
		return alarm.(map[string]any)["quiet"] != nil // it clears at any moment
	})

	bmc := (&redfish.BMC{
		Machine: poweredOn{}, UUID: "6c6f0000-0000-4000-8000-000000000001", Password: "bmc-secret",
		Faults: func() []redfish.Fault { return nil },
	}).Server()
	listener, err := net.Listen("tcp", s.network+"9:9443")
	if err != nil {
		t.Fatal(err)
	}
	go bmc.ServeTLS(listener, "", "")
	t.Cleanup(func() {
		bmc.Close()
		listener.Close()
	})
	return s
}

// poweredOn is a machine whose power must not be switched.
type poweredOn struct{ redfish.Machine }

func (poweredOn) Running() bool { return true }

func everyPath(string) bool { return true }

func TestThirdSite(t *testing.T) { openThird(t).checkSite(t) }

// checkSite starts the controller and the hosts from their state partitions, and returns a client of the site.
func (s *storedSite) checkSite(t *testing.T) *client.Client {
	t.Helper()
	s.serve(t, s.path("controller-0/control"))
	site := s.client(t, "lab")
	s.compare(t, site, everyPath)
	checkBMC(t, site)
	s.checkHostState(t, "controller-0")
	s.checkHostState(t, "worker-0")
	s.checkVoter(t)
	s.checkStaged(t)
	s.configureHosts(t, site, "controller-0", "worker-0")
	return site
}

// checkBMC makes the site use the stored password and certificate of a BMC.
func checkBMC(t *testing.T, site *client.Client) {
	t.Helper()
	if b, err := site.CheckBMC(t.Context(), "worker-0"); err != nil || b.State != api.BMCOK {
		t.Errorf("BMC: %+v, %v", b, err)
	}
}

// checkHostState compares the placement and the configuration that a host has stored with those of the site.
func (s *storedSite) checkHostState(t *testing.T, name string) {
	t.Helper()
	read := linux.ReadOnly(s.path(name, "state")).Read
	placement, placementErr := service.Stored(read, identity(t, s.path(name)).Assignment)
	committed, configErr := config.Committed(read)
	now, err := json.Marshal(map[string]any{"placement": placement, "config": committed})
	if err := errors.Join(placementErr, configErr, err); err != nil {
		t.Fatal(err)
	}
	applied := maps.Clone(s.answers.byPath["/v1/hosts/"+name+"/config"].(map[string]any))
	for _, field := range s.held[name] {
		delete(applied, field)
	}
	then := map[string]any{
		"placement": s.answers.byPath["/v1/site/status"].(map[string]any)["placement"],
		"config":    applied,
	}
	for _, difference := range lost(name, then, decode(t, now)) {
		t.Error(difference)
	}
}

// checkVoter checks that the controller passes its stored orders to the guard before it has reached the site.
func (s *storedSite) checkVoter(t *testing.T) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	files := guard.Files{Root: t.TempDir()}
	err := fence.NewAgent(fence.AgentConfig{
		Root: files.Root, Site: stopOnPoll(stop), State: openDaemon(t, s.path("controller-0"), s.now).state,
		Log: slog.New(slog.DiscardHandler),
	}).Run(ctx)
	var c guard.Config
	if err == nil {
		err = files.Read(guard.ConfigFile, &c)
	}
	if voter := c.Orders.Voter; err != nil || voter == nil || len(voter.Hosts) != 3 {
		t.Errorf("voter: %+v, %v", voter, err)
	}
}

// stopOnPoll is a site that stops an agent at its first request.
type stopOnPoll func()

func (stop stopOnPoll) Poll(context.Context, string, *api.Poll) (*api.PollResponse, error) {
	stop()
	return nil, context.Canceled
}

// checkStaged reads the staged release without a download.
func (s *storedSite) checkStaged(t *testing.T) {
	t.Helper()
	d, err := depot.Open(t.Context(), "oci:"+s.path("controller-0/control/depot"), depot.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	stage := updater.NewStage(documentsOnly{d}, s.path("worker-0/staged"), slog.New(slog.DiscardHandler))
	source, err := stage.Open(t.Context(), "2.1")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []images.Kind{images.KindRoot, images.KindVerity, images.KindUKI} {
		part, err := source.Open(t.Context(), kind)
		if err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		part.Close()
	}
}

// documentsOnly fetches releases without their parts.
type documentsOnly struct{ depot *depot.Depot }

func (d documentsOnly) Open(ctx context.Context, reference string) (*updater.Source, error) {
	r, err := d.depot.Get(ctx, reference)
	if err != nil {
		return nil, err
	}
	return &updater.Source{Release: *r.Document, Open: func(context.Context, images.Kind) (io.ReadCloser, error) {
		return nil, errors.New("the part is not staged")
	}}, nil
}

func TestThirdBackup(t *testing.T) { openThird(t).checkBackup(t) }

// checkBackup restores the site's backup, which has no depot, container images or graphs, and returns a client of the
// site. A restore ends fences and staging, and the logs and alarms were recorded after the backup.
func (s *storedSite) checkBackup(t *testing.T) *client.Client {
	t.Helper()
	site := s.restore(t, "site")
	s.answers.derived = append(s.answers.derived, "backup", "copies", "ineligible", "isolations", "stage")
	delete(s.answers.byPath["/v1/site/status"].(map[string]any), "fencing")
	changed := regexp.MustCompile(`/(releases|graphs|fence|staging|events|audit|alarms)`)
	s.compare(t, site, func(path string) bool { return !changed.MatchString(path) })
	awaitAlarm(t, site, "custom")
	checkBMC(t, site)
	return site
}
