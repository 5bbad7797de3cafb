package server

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/store"
)

// TestKindsHaveTheRolesOfTheirRoutes compares each kind with the route that shows it, and with those that start or
// cancel it.
func TestKindsHaveTheRolesOfTheirRoutes(t *testing.T) {
	const services = "showServicesOfSite"
	own := map[string][]string{
		api.OperationVM:           {"listVMOperations", "createVM", "cancelVMOperation"},
		api.OperationImportImage:  {"listVMImages", "addVMImage", "removeVMImage"},
		api.OperationBackup:       {"showStatusOfDataBackups", "backUpData", "cancelBackupJob"},
		api.OperationSaveChanges:  {"showStatusOfDataBackups", "backUpData", "cancelBackupJob"},
		api.OperationVerifyBackup: {"showStatusOfDataBackups", "verifyDataBackups", "cancelBackupJob"},
		api.OperationRestore:      {"listDataRestores", "restoreData", "cancelBackupJob"},
		api.OperationVerifySite:   {"showVerification", "verifySite"},
		api.OperationRepairVolume: {"listVolumeRepairs", "repairVolume"},
		api.OperationUpdate:       {"listUpdates", "startUpdate", "abortUpdate"},
		api.OperationStageRelease: {"showStaging", "stageRelease", "discardStaging"},

		api.OperationInstallHost: {"listHosts", "approveHost"},
		api.OperationLockHost:    {"listHosts", "lockHost", "unlockHost"},
		api.OperationRestartHost: {"listHosts", "restartHost"},
		api.OperationEncryptHost: {"listHosts", "changeEncryptionOfHost"},
		api.RemoveHost:           {services, "drainOrForgetHost"},

		api.OperationJoin:             {services},
		api.OperationMove:             {services, "configureSite"},
		api.OperationReplicate:        {services, "configureSite"},
		api.OperationRetireDisk:       {services, "configureSite"},
		api.OperationRebuild:          {services, "rebuildMonitorsOfCeph"},
		api.OperationRepairCeph:       {services, "repairCeph"},
		api.Upgrade:                   {services, "upgradeCeph"},
		api.OperationRestoreOpenStack: {services, "restoreOpenStack"},
		api.OperationRotateSecrets:    {"getSecretsStatus", "rotateSecrets"},
	}
	routes := New(Config{}).routes
	for _, kind := range api.OperationKinds() {
		name := kind.Name
		ids := own[name]
		if len(ids) == 0 {
			t.Errorf("list the routes of the kind %s in this test", name)
		}
		for _, id := range ids {
			i := indexOf(routes, id)
			if i < 0 {
				t.Errorf("there is no route %s", id)
				continue
			}
			role := kind.CancelRole
			if routes[i].Method == http.MethodGet {
				role = kind.ReadRole
			}
			if rank(access(role)) < rank(routes[i].access) {
				t.Errorf("%s admits the role %s, but its route %s needs %s", name, role, id, routes[i].access)
			}
		}
	}
}

// publish serves operations whose cancellation always succeeds.
func (o *office) publish(all ...api.Operation) {
	source := operation.Source{
		List: func(*store.Tx) []api.Operation { return slices.Clone(all) },
		Cancel: func(_ context.Context, _ store.Actor, id string) (*api.Operation, error) {
			return &api.Operation{ID: id}, nil
		},
	}
	o.server.config.Routes = OperationRoutes(operation.NewIndex(o.store, source))
	o.server.routes = o.server.table()
	o.handler = o.server.Handler()
}

func (o *office) callAs(who caller, method, path string) *httptest.ResponseRecorder {
	ctx := o.t.Context()
	if who.session != nil {
		ctx = context.WithValue(ctx, sessionKey{}, who.session)
	}
	request := httptest.NewRequestWithContext(ctx, method, path, nil)
	request.TLS = o.callers[who.name]
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, request)
	return w
}

func TestRolesOfOperations(t *testing.T) {
	o := newOffice(t)
	all := []api.Operation{
		{ID: "vm", Kind: api.OperationVM}, {ID: "restore", Kind: api.OperationRestore},
		{ID: "part", Kind: api.OperationVM, PartOf: "restore"}, {ID: "repair", Kind: api.OperationRepairVolume},
		{ID: "undeclared", Kind: "undeclared"},
	}
	o.publish(all...)
	asReader := [3]string{"vm restore", "vm restore part", ""}
	asOperator := [3]string{"vm restore repair", "vm restore part repair", "vm repair"}
	asAdmin := [3]string{
		"vm restore repair undeclared", "vm restore part repair undeclared", "vm restore part repair undeclared",
	}
	want := map[string][3]string{ // listed, shown and canceled, by the columns of the access matrix
		"R": asReader, "O": asOperator, "A": asAdmin, "sR": asReader, "sO": asOperator, "sA": asAdmin,
		"old": {asAdmin[0], asAdmin[1], ""},
	}
	for _, who := range o.everyCaller() {
		var list api.Operations
		if err := json.Unmarshal(o.callAs(who, http.MethodGet, "/v1/operations").Body.Bytes(), &list); err != nil {
			t.Fatal(err)
		}
		var listed, shown, canceled []string
		for _, op := range list.Items {
			listed = append(listed, op.ID)
		}
		for _, op := range all {
			if o.callAs(who, http.MethodGet, "/v1/operations/"+op.ID).Code == http.StatusOK {
				shown = append(shown, op.ID)
			}
			if o.callAs(who, http.MethodPost, "/v1/operations/"+op.ID+"/cancel").Code == http.StatusOK {
				canceled = append(canceled, op.ID)
			}
		}
		got := [3]string{strings.Join(listed, " "), strings.Join(shown, " "), strings.Join(canceled, " ")}
		if got != want[who.column] {
			t.Errorf("%s: got %q, want %q", who.column, got, want[who.column])
		}
	}
	if o.audited("cancel operation", "denied") == 0 {
		t.Error("the refusals are not audited")
	}
}
