package server

import (
	"reflect"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

// siteSchemaName returns the name of a type's schema in a site's API. By default, it is the capitalized name of the
// type, and api.List[*api.Host] becomes HostList.
func siteSchemaName(t reflect.Type) string {
	if name, ok := siteSchemaExceptions()[t]; ok {
		return name
	}
	if t.Kind() == reflect.Pointer {
		return siteSchemaName(t.Elem())
	}
	name := t.Name()
	if strings.HasPrefix(name, "List[") {
		items, _ := t.FieldByName("Items")
		return siteSchemaName(items.Type.Elem()) + "List"
	}
	if name == "" || strings.Contains(name, "[") {
		return ""
	}
	return strings.ToUpper(name[:1]) + name[1:]
}

// siteSchemaExceptions returns the schema names that differ from the default. Add one if two types have the same name,
// or if a released type is renamed: generated clients have types of these names, so they never change.
func siteSchemaExceptions() map[reflect.Type]string {
	return map[reflect.Type]string{
		reflect.TypeFor[api.AdminResult]():     "Administered",
		reflect.TypeFor[api.Annotation]():      "Mark",
		reflect.TypeFor[api.Applications]():    "ApplicationList",
		reflect.TypeFor[api.Blocker]():         "Objection", // frozen: schema name
		reflect.TypeFor[api.CPUInfo]():         "",
		reflect.TypeFor[api.Credentials]():     "Material",
		reflect.TypeFor[api.DataStatus]():      "CephDataStatus",
		reflect.TypeFor[api.FirmwareInfo]():    "",
		reflect.TypeFor[api.Member]():          "Vote",
		reflect.TypeFor[api.MonitorStatus]():   "CephMonitorStatus",
		reflect.TypeFor[api.OffsiteBackup]():   "OutsideBackup",
		reflect.TypeFor[api.Operations]():      "OperationList",
		reflect.TypeFor[api.RaisedFullRatio](): "CephRaisedFullRatio",
		reflect.TypeFor[api.Rebuild]():         "CephRebuild",
		reflect.TypeFor[api.RebuildRequest]():  "CephRebuildRequest",
		reflect.TypeFor[api.RebuildStatus]():   "CephRebuildStatus",
		reflect.TypeFor[api.RestartImpact]():   "Stop",
		reflect.TypeFor[api.StateSnapshot]():   "KeptState",
		reflect.TypeFor[api.SystemInfo]():      "",
		reflect.TypeFor[api.VMOperations]():    "VMOperationList",
		reflect.TypeFor[api.VMs]():             "VMList",
		reflect.TypeFor[api.Workloads]():       "WorkloadList",
		reflect.TypeFor[images.Declaration]():  "ReleaseDeclaration",
		reflect.TypeFor[images.Series]():       "ComponentSeries",
		reflect.TypeFor[spec.Application]():    "ApplicationSpec",
		reflect.TypeFor[spec.CPUAllocation]():  "Processors", // frozen: schema name
		reflect.TypeFor[spec.DPDK]():           "CloudDPDK",
		reflect.TypeFor[spec.DataBackup]():     "DataBackupSpec",
		reflect.TypeFor[spec.Device]():         "HostDevice",
		reflect.TypeFor[spec.Secret]():         "ApplicationSecret",
		reflect.TypeFor[spec.Service]():        "ServiceSpec",
		reflect.TypeFor[spec.Tunnel]():         "CloudTunnel",
	}
}
