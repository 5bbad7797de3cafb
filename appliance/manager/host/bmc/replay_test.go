package bmc

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/store"
)

type object = map[string]any

// field returns a nested property, or the zero value.
func field[T any](value any, names ...string) T {
	for _, name := range names {
		o, _ := value.(object)
		value = o[name]
	}
	out, _ := value.(T)
	return out
}

// quirk handles a request in place of a replay, or returns false.
type quirk func(p *replay, w http.ResponseWriter, r *http.Request) bool

// replay serves a recording of a BMC. It simulates the power switch and the boot override of the first system that has
// one, and accepts only the values that the recording allows.
type replay struct {
	*rack
	files  fs.FS
	system string // path of the host

	mu        sync.Mutex // guards the fields below
	resources map[string]object
	quirk     quirk
	requests  int // since the quirk was set
}

// replay registers a recording as the BMC of the host, which gets its identity.
func (r *rack) replay(files fs.FS) *replay {
	if _, err := fs.Stat(files, "redfish/v1"); err == nil {
		files, err = fs.Sub(files, "redfish/v1")
		r.must(err)
	}
	p := &replay{rack: r, files: files, resources: map[string]object{}}
	for _, member := range field[[]any](p.at("Systems"), "Members") {
		if link := field[string](member, "@odata.id"); p.system == "" && p.at(link)["Boot"] != nil {
			p.system = path.Clean(link)
		}
	}
	system := p.at(p.system)
	r.tx(func(tx *store.Tx) {
		store.Inventories().PutAs(tx, "h", &api.Inventory{BMC: "recorded", System: api.SystemInfo{
			UUID: field[string](system, "UUID"), Serial: field[string](system, "SerialNumber"),
		}})
	})
	server := httptest.NewTLSServer(p)
	r.t.Cleanup(server.Close)
	r.address = server.URL
	r.must(r.register(server.URL, password))
	return p
}

// at returns the resource at a path, or nil. Changes to it last until the next call of set.
func (p *replay) at(link string) object {
	name := path.Join(".", strings.TrimPrefix(link, "/redfish/v1"), "index.json")
	if p.resources[name] == nil {
		var o object
		if text, err := fs.ReadFile(p.files, name); err == nil && json.Unmarshal(text, &o) == nil {
			p.resources[name] = o
		}
	}
	return p.resources[name]
}

// set restores the recording, and replaces the quirk.
func (p *replay) set(q quirk) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.quirk = q
	p.requests = 0
	clear(p.resources)
}

func refuse(w http.ResponseWriter, status int, id string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"error": {"code": "Base.1.0.GeneralError", "@Message.ExtendedInfo": [{"MessageId": %q}]}}`, id)
	return true
}

func (p *replay) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
	if p.quirk != nil && p.quirk(p, w, r) {
		return
	}
	system := p.at(p.system)
	resource := p.at(r.URL.Path)
	system["PowerState"] = map[bool]string{true: "On", false: "Off"}[p.machine.Running()]
	reset := field[object](system, "Actions", "#ComputerSystem.Reset")
	var body object
	_ = json.NewDecoder(r.Body).Decode(&body) // a GET has none
	switch boot := field[object](body, "Boot"); {
	case r.Method == http.MethodPost && r.URL.Path != reset["target"]:
		p.t.Errorf("a command was sent to %s", r.URL.Path)
	case r.Method == http.MethodPost && allows(reset, body):
		p.reset(body["ResetType"])
	case r.Method == http.MethodPatch && field[string](resource, "Boot", "BootSourceOverrideTarget") != "" &&
		allows(field[object](resource, "Boot"), boot):
		maps.Copy(field[object](resource, "Boot"), boot)
	case r.Method != http.MethodGet:
		refuse(w, http.StatusBadRequest, "Base.1.0.PropertyValueNotInList")
	case resource == nil || resource["error"] != nil:
		refuse(w, http.StatusNotFound, "Base.1.0.ResourceMissingAtURI")
	default:
		json.NewEncoder(w).Encode(resource)
	}
}

func allows(o, request object) bool {
	for name, value := range request {
		if list := field[[]any](o, name+"@Redfish.AllowableValues"); list != nil && !slices.Contains(list, value) {
			return false
		}
	}
	return true
}

func (p *replay) reset(kind any) {
	if wasOff := p.machine.off.Swap(kind == "ForceOff"); !wasOff || kind == "ForceOff" {
		return
	}
	system := p.at(p.system)
	settings := p.at(field[string](system, "@Redfish.Settings", "SettingsObject", "@odata.id"))
	p.machine.network.Store(slices.ContainsFunc([]object{system, settings}, func(o object) bool {
		boot := field[object](o, "Boot")
		return boot["BootSourceOverrideEnabled"] == "Once" && boot["BootSourceOverrideTarget"] == "Pxe" &&
			boot["BootSourceOverrideMode"] != "Legacy"
	}))
}
