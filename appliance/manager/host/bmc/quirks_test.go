package bmc

import (
	"maps"
	"net/http"
	"path"
	"strings"
)

// quirks returns the behaviors of real BMCs that sushy, bmclib and Ironic work around, and that concern the power
// switch or the boot override.
func quirks() map[string]quirk {
	return map[string]quirk{
		"none":                       nil,
		"weak ETag":                  requireETag(`W/"1"`, `W/"1"`),
		"weak ETag, wanted strong":   requireETag(`W/"1"`, `"1"`),
		"ETag wanted without quotes": requireETag(`"1"`, `1`),
		"ETag refused":               requireETag(`"1"`, ""),
		"empty ETag":                 requireETag(`""`, ""),
		"only the ETag *":            requireETag("", "*"),
		"401 at the login":           refuseRequest(1, http.StatusUnauthorized, "Base.1.0.NoValidSession"),
		"401 during an action":       refuseRequest(5, http.StatusUnauthorized, "Base.1.0.NoValidSession"),
		"iDRAC is not ready":         refuseRequest(2, http.StatusInternalServerError, "IDRAC.2.8.SYS518"),
		"override in the settings":   overrideInSettings(true),
		"read-only settings":         overrideInSettings(false),
		"iLO is not ready": func(p *replay, w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodPost && p.requests < 12 &&
				refuse(w, http.StatusBadRequest, "iLO.2.15.InvalidOperationForSystemState")
		},
		"no override during POST": func(p *replay, w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodPatch && p.machine.Running() &&
				refuse(w, http.StatusBadRequest, "iLO.2.15.UnableToModifyDuringSystemPOST")
		},
		"strict headers": func(_ *replay, w http.ResponseWriter, r *http.Request) bool {
			return (r.Header.Get("OData-Version") != "4.0" || r.Header.Get("Accept-Encoding") != "") &&
				refuse(w, http.StatusNotAcceptable, "Base.1.0.HeaderInvalid")
		},
		"dropped connection": func(p *replay, _ http.ResponseWriter, _ *http.Request) bool {
			if p.requests == 2 || p.requests == 4 {
				panic(http.ErrAbortHandler)
			}
			return false
		},
		"wrong types": changeSystem(func(system object) {
			system["Status"] = "OK"
			system["MemorySummary"] = object{"TotalSystemMemoryGiB": "N/A"}
		}),
		"ForceOn instead of On": changeSystem(func(system object) {
			reset := field[object](system, "Actions", "#ComputerSystem.Reset")
			reset["ResetType@Redfish.AllowableValues"] = []any{"ForceOn", "ForceOff"}
		}),
	}
}

func changeSystem(change func(object)) quirk {
	return func(p *replay, _ http.ResponseWriter, _ *http.Request) bool {
		change(p.at(p.system))
		return false
	}
}

func refuseRequest(n, status int, id string) quirk {
	return func(p *replay, w http.ResponseWriter, _ *http.Request) bool {
		return p.requests == n && refuse(w, status, id)
	}
}

func refusePath(suffix string, status int, id string) quirk {
	return func(_ *replay, w http.ResponseWriter, r *http.Request) bool {
		return strings.HasSuffix(r.URL.Path, suffix) && refuse(w, status, id)
	}
}

func requireETag(sent, wanted string) quirk {
	return func(_ *replay, w http.ResponseWriter, r *http.Request) bool {
		w.Header().Set("ETag", sent)
		return r.Method != http.MethodGet && r.Header.Get("If-Match") != wanted &&
			refuse(w, http.StatusPreconditionFailed, "Base.1.0.PreconditionFailed")
	}
}

// overrideInSettings adds a settings resource that the system does not mirror. Only one of the two is writable.
func overrideInSettings(writable bool) quirk {
	return func(p *replay, w http.ResponseWriter, r *http.Request) bool {
		if system := p.at(p.system); p.requests == 1 {
			system["@Redfish.Settings"] = object{"SettingsObject": object{"@odata.id": "/redfish/v1/SD"}}
			p.resources["SD/index.json"] = object{"Boot": maps.Clone(field[object](system, "Boot"))}
		}
		return r.Method == http.MethodPatch && (path.Base(r.URL.Path) == "SD") != writable &&
			refuse(w, http.StatusBadRequest, "Base.1.0.PropertyNotWritable")
	}
}
