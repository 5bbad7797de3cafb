package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const webID = "11111111-2222-3333-4444-555555555555"

func answerVMs(h *harbour) {
	web := api.VM{
		ID: webID, Name: "web", State: api.VMRunning, Host: "worker-0", CPUs: 2, Memory: 4 << 30, Image: "debian-13",
		Created: before(time.Hour), Snapshots: []api.VMSnapshot{{Name: "first", Created: before(time.Minute)}},
		NICs: []api.VMNIC{{MAC: "fa:16:3e:00:00:01", Network: "lan", Addresses: []string{"192.0.2.7"}}},
		Disks: []api.VMDisk{
			{Name: "sda", Volume: "v1", Size: 40 << 30, Root: true}, {Name: "sdb", Volume: "v2", ISO: "setup"},
		},
	}
	hostile := api.VM{ID: "other", Name: "<img src=x>/..", State: api.VMFailed, Fault: "<script>"}
	h.answers["GET /v1/vms"] = &api.VMs{Items: []api.VM{hostile, web}}
	h.answers["GET /v1/vms/web"] = &web
	h.answers["GET /v1/vms/other"] = &hostile
	h.answers["GET /v1/vms/web/log"] = &api.VMLog{Text: "\x1b[0;32m<b>login:"}
	h.answers["GET /v1/vms/"+webID+"/graphs"] = &api.Graphs{
		Period: "hour", From: before(time.Hour), To: today, Step: 60, Gauges: api.VMGauges(),
		Points: []api.GraphPoint{{Time: before(time.Minute), Mean: api.Usage{"cpu": 0.37}, Peak: api.Usage{"cpu": 1}}},
	}
	failure := func(name string, age time.Duration) api.VMOperation {
		return api.VMOperation{
			Action: api.VMCreation, Name: name, State: api.Failed, Error: "no room for " + name, Ended: before(age),
		}
	}
	h.answers["GET /v1/vm-operations"] = &api.VMOperations{Items: []api.VMOperation{
		failure("old", 2*time.Hour), failure("web", time.Minute), failure("till", time.Minute),
		{Action: api.VMCreation, Name: "web", State: api.Done},
	}}
}

func (h *harbour) Upgrade(_ *api.Session, path string, _ http.ResponseWriter, _ *http.Request) error {
	return api.NotFound.Errorf("cannot find %s", path)
}

func TestVMPages(t *testing.T) {
	h := healthy()
	list := ask(h, vmsPage).Body.String()
	contains(t, list, `href="/workloads/vms/other"`, `href="/workloads/vms/web"`, "192.0.2.7", "No room for till")
	contains(t, ask(h, vmsPage+"/web").Body.String(), "2 CPUs, 4 GiB", "CD-ROM with setup", "37 %",
		"/vms/web/snapshots/first/revert")
	contains(t, ask(h, vmsPage+"/web/log").Body.String(), ">&lt;b&gt;login:")
	for _, text := range []string{"<img", "<script>", "room for old", "room for web"} {
		if strings.Contains(list+ask(h, vmsPage+"/other?panel=state").Body.String(), text) {
			t.Errorf("the pages have %s", text)
		}
	}
}

func TestVMPageDiagnosesNICs(t *testing.T) {
	h := healthy()
	nic := &h.answers["GET /v1/vms/web"].(*api.VM).NICs[0]
	nic.Port = api.PortUp
	nic.Leases = []api.VMLease{{Address: "192.0.2.7", Server: api.LeaseOfSite, Expires: today.Add(time.Hour)}}
	nic.Traffic = &api.VMTraffic{
		Interface: "tap1", Received: api.NICCounters{Packets: 2, Dropped: 7},
		Since: before(time.Minute), Measured: today,
	}
	nic.Diagnosis = &api.VMNICDiagnosis{Text: "It is <silent>.", Remedy: "Check it.", Next: "roost vm console web"}
	contains(t, ask(h, vmsPage+"/web").Body.String(), "tap1", "port up", "expires in 1h0m0s", ">0 packets",
		"7 dropped", "in the 1m0s since the VM migrated or resumed", "It is &lt;silent&gt;. Check it.",
		"<code>roost vm console web</code>", `href="/vms/web/power-off"`)
}

// TestTabsOfWorkloads: each list leads to the others that the user may open.
func TestTabsOfWorkloads(t *testing.T) {
	h := healthy()
	for role, want := range map[string]bool{"operator": true, "reader": false} {
		h.role = role
		page := ask(h, vmsPage).Body.String()
		contains(t, page, `href="/workloads/vm-images"`, `href="/workloads/images"`)
		if got := strings.Contains(page, `href="/workloads/repairs"`); got != want {
			t.Errorf("the role %s is offered the repairs: %t", role, got)
		}
	}
}

func TestVMActions(t *testing.T) {
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`)
	for _, c := range []struct{ path, form, call string }{
		{"create", "name=a&image=i1&memory=0.5&network=20&order=0&data=a%0D%0Ab", `POST /v1/vms {"name":"a",` +
			`"image":"i1","memory":536870912,"nic":{"vlan":20},"userData":"YQpi","startOrder":0}`},
		{"create", "name=a&image=i2&drivers=i2", `POST /v1/vms {"name":"a","isos":["i2","i2"]}`},
		{"create", "name=a&image=i1&cpus=1.5", ""},
		{"web/reset", "", `POST /v1/vms/web/restart {"force":true}`},
		{"web/power-off", "", "POST /v1/vms/web/power-off null"},
		{"web/resize", "cpus=4", `POST /v1/vms/web/resize {"cpus":4}`},
		{"web/migrate", "host=worker-1", `POST /v1/vms/web/migrate {"host":"worker-1"}`},
		{"web/disks", "disk=1", `POST /v1/vms/web/disks {"size":1073741824}`},
		{"web/disks/sda/grow", "disk=64", `POST /v1/vms/web/resize {"disk":68719476736,"device":"sda"}`},
		{"web/disks/sdb/remove", "typed=web", "DELETE /v1/vms/web/disks/sdb null"},
		{"web/nics", "network=yard", `POST /v1/vms/web/nics {"network":"yard"}`},
		{"web/snapshots", "name=second", `POST /v1/vms/web/snapshots {"name":"second"}`},
		{"web/delete", "typed=wbe", ""},
		{"web/delete", "typed=web", "DELETE /v1/vms/web null"},
	} {
		h := withCeph()
		path := "/vms/" + c.path
		images := h.answers["GET /v1/vm-images"].(*api.List[api.VMImage])
		images.Items = append(images.Items, api.VMImage{ID: "i2", State: api.VMImageReady, Format: "iso"})
		form, _ := url.ParseQuery(c.form)
		form["seal"] = seal.FindStringSubmatch(ask(h, path).Body.String())[1:]
		press(h, path, form)
		if got := strings.Join(h.calls, "\n"); got != c.call {
			t.Errorf("%s with %s calls %s, want %s", path, c.form, got, c.call)
		}
	}
}

// withCeph returns a site on which a VM can get disks, and can migrate to worker-1.
func withCeph() *harbour {
	h := healthy()
	target := h.answers["GET /v1/hosts/worker-1"].(*api.Host)
	target.Components = append(target.Components, api.Component{Name: "openstack-compute", State: api.Ready})
	return h
}

func withoutCeph() *harbour {
	h := healthy()
	h.answers["GET /v1/site/config"].(*spec.SiteConfig).Ceph = nil
	for _, host := range h.answers["GET /v1/hosts"].(*api.List[*api.Host]).Items {
		host.Components = []api.Component{{Name: "openstack-compute", State: api.Ready}}
	}
	return h
}

// TestVMOffers compares the links on a VM's page with the confirmations that have a button.
func TestVMOffers(t *testing.T) {
	installer := []api.VMDisk{{Name: "cdrom", ISO: "setup"}, {Name: "sda", Root: true}}
	for _, c := range []struct {
		site func() *harbour
		vm   api.VM
		want string
	}{
		{withCeph, api.VM{State: api.VMRunning}, "stop restart reset resize migrate disks nics snapshots delete"},
		{withoutCeph, api.VM{State: api.VMRunning}, "stop restart reset resize nics snapshots delete"},
		{withoutCeph, api.VM{State: api.VMStopped}, "reset resize nics snapshots delete"},
		{withoutCeph, api.VM{State: api.VMRunning, Task: "rebooting"}, "stop restart reset delete"},
		{withoutCeph, api.VM{State: api.VMInstalling, Disks: installer}, "finish stop reset delete"},
		{withoutCeph, api.VM{State: api.VMStopped, Disks: installer}, "finish reset delete"},
	} {
		h := c.site()
		c.vm.ID = webID
		c.vm.Name = "web"
		h.answers["GET /v1/vms/web"] = &c.vm
		page := ask(h, vmsPage+"/web").Body.String()
		var offered, possible []string
		for name := range strings.FieldsSeq("finish stop restart reset resize migrate disks nics snapshots delete") {
			if strings.Contains(page, `href="/vms/web/`+name+`"`) {
				offered = append(offered, name)
			}
			if !strings.Contains(ask(h, "/vms/web/"+name).Body.String(), "<dt>Blockers") {
				possible = append(possible, name)
			}
		}
		if want := strings.Fields(c.want); !slices.Equal(offered, want) || !slices.Equal(possible, want) {
			t.Errorf("%+v offers %v and allows %v, want %v", c.vm, offered, possible, want)
		}
		if c.vm.Disks != nil {
			contains(t, page, "<code>roost vm disk remove web cdrom</code>")
		}
		if strings.Contains(page, `action="/vms/web/start"`) != (c.vm.State == api.VMStopped) {
			t.Errorf("%+v has the wrong button", c.vm)
		}
	}
}

func TestNumbersOfVMForms(t *testing.T) {
	for text, want := range map[string]string{
		"99999999": "<nil>", "1e30": "too large", "-1": "positive", "NaN": "positive", "1.5": "whole",
	} {
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.PostForm = url.Values{"disk": {text}}
		f := &vmForm{page: &page{request: r}}
		f.size("disk")
		if !strings.Contains(fmt.Sprint(f.err), want) {
			t.Errorf("%s: got %v, want %s", text, f.err, want)
		}
	}
}

func TestScreenPage(t *testing.T) {
	h := healthy()
	c := New(Config{API: h, Sessions: h, Now: clockOfTests, NoVNC: fstest.MapFS{
		"core/rfb.js": {Data: []byte("export default 1")}, "vnc.html": {},
	}})
	request := func(path, etag string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		w := httptest.NewRecorder()
		r.RemoteAddr = "127.0.0.1:1234"
		r.Header.Set("If-None-Match", etag)
		r.AddCookie(&http.Cookie{Name: cookie, Value: "secret"})
		c.ServeHTTP(w, r)
		return w
	}
	const page = vmsPage + "/web/screen"
	contains(t, request(page, "").Header().Get("Content-Security-Policy"), "img-src 'self' data:")
	contains(t, ask(h, page).Body.String(), "has no noVNC")
	module := request("/novnc/core/rfb.js", "")
	codes := []int{module.Code, request("/novnc/core/rfb.js", module.Header().Get("ETag")).Code,
		request("/novnc/vnc.html", "").Code}
	if want := []int{http.StatusOK, http.StatusNotModified, http.StatusNotFound}; !slices.Equal(codes, want) {
		t.Errorf("got %v, want %v", codes, want)
	}
	h.role = "reader"
	contains(t, request(page, "").Body.String(), "this needs the role operator")
}
