package server

import (
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"reflect"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/schema"
)

const schemaPrefix = "#/components/schemas/"

//go:embed bodies.go
var sources embed.FS

// newSchemaGenerator returns a generator of the API's schemas. It calls fail for a struct that has no schema name.
func newSchemaGenerator(fail func(error)) *schema.Generator {
	names := schemaNames()
	maps.Copy(names, specSchemaNames())
	maps.Copy(names, groupSchemaNames())
	maps.Copy(names, fenceSchemaNames())
	maps.Copy(names, updateSchemaNames())
	maps.Copy(names, cloudSchemaNames())
	maps.Copy(names, workloadSchemaNames())
	maps.Copy(names, usageSchemaNames())
	maps.Copy(names, fleetSchemaNames())
	return schema.New(schema.Options{
		Sources:   []fs.FS{sources, api.Sources(), spec.Sources(), catalogue.Sources(), images.Sources()},
		RefPrefix: schemaPrefix,
		Name: func(t reflect.Type) string {
			name, ok := names[t]
			if !ok {
				fail(fmt.Errorf("cannot describe %v: add it to schemaNames", t))
			}
			return name
		},
	})
}

// schemaNames returns the name of each struct in the OpenAPI document; one with an empty name is inlined. Generated
// clients have types of these names, so a released name never changes, even if the Go type is renamed.
func schemaNames() map[reflect.Type]string {
	return withBMCSchemas(map[reflect.Type]string{
		reflect.TypeFor[certificate](): "Certificate",

		reflect.TypeFor[api.AdminResult]():         "Administered",
		reflect.TypeFor[api.Alarm]():               "Alarm",
		reflect.TypeFor[api.AlarmSource]():         "AlarmSource",
		reflect.TypeFor[api.Approval]():            "Approval",
		reflect.TypeFor[api.AuthorityRequest]():    "AuthorityRequest",
		reflect.TypeFor[api.BackupStatus]():        "BackupStatus",
		reflect.TypeFor[api.Component]():           "Component",
		reflect.TypeFor[api.Condition]():           "Condition",
		reflect.TypeFor[api.ConfigPlan]():          "ConfigPlan",
		reflect.TypeFor[api.ConfigRestart]():       "ConfigRestart",
		reflect.TypeFor[api.ConsoleCertificate]():  "ConsoleCertificate",
		reflect.TypeFor[api.ControllerAuthority](): "ControllerAuthority",
		reflect.TypeFor[api.Credential]():          "Credential",
		reflect.TypeFor[api.Credentials]():         "Material",
		reflect.TypeFor[api.DataStatus]():          "CephDataStatus",
		reflect.TypeFor[api.Isolation]():           "Isolation",
		reflect.TypeFor[api.Departure]():           "Departure",
		reflect.TypeFor[api.Instance]():            "Instance",
		reflect.TypeFor[api.KubernetesStatus]():    "KubernetesStatus",
		reflect.TypeFor[api.MonitorStatus]():       "CephMonitorStatus",
		reflect.TypeFor[api.RaisedFullRatio]():     "CephRaisedFullRatio",
		reflect.TypeFor[api.Rebuild]():             "CephRebuild",
		reflect.TypeFor[api.RebuildRequest]():      "CephRebuildRequest",
		reflect.TypeFor[api.RebuildStatus]():       "CephRebuildStatus",
		reflect.TypeFor[api.Operation]():           "Operation",
		reflect.TypeFor[api.Placement]():           "Placement",
		reflect.TypeFor[api.Device]():              "Device",
		reflect.TypeFor[api.Disk]():                "Disk",
		reflect.TypeFor[api.Entry]():               "Entry",
		reflect.TypeFor[api.Event]():               "Event",
		reflect.TypeFor[api.Failure]():             "Failure",
		reflect.TypeFor[api.FieldChange]():         "FieldChange",
		reflect.TypeFor[api.Finding]():             "Finding",
		reflect.TypeFor[api.Grant]():               "Grant",
		reflect.TypeFor[api.Handover]():            "Handover",
		reflect.TypeFor[api.Health]():              "Health",
		reflect.TypeFor[api.Host]():                "Host",
		reflect.TypeFor[api.HostConfigPlan]():      "HostConfigPlan",
		reflect.TypeFor[api.HostUpdate]():          "HostUpdate",
		reflect.TypeFor[api.Inventory]():           "Inventory",
		reflect.TypeFor[api.JournalLine]():         "JournalLine",
		reflect.TypeFor[api.JournalQuery]():        "JournalQuery",
		reflect.TypeFor[api.ForgetRequest]():       "ForgetRequest",
		reflect.TypeFor[api.JournalRequest]():      "JournalRequest",
		reflect.TypeFor[api.StateSnapshot]():       "KeptState",
		reflect.TypeFor[api.LeftOut]():             "LeftOut",
		reflect.TypeFor[api.Lock]():                "Lock",
		reflect.TypeFor[api.Annotation]():          "Mark",
		reflect.TypeFor[api.Membership]():          "Membership",
		reflect.TypeFor[api.Message]():             "Message",
		reflect.TypeFor[api.Link]():                "Link",
		reflect.TypeFor[api.LinkStatus]():          "LinkStatus",
		reflect.TypeFor[api.NIC]():                 "NIC",
		reflect.TypeFor[api.NUMANode]():            "NUMANode",
		reflect.TypeFor[api.Blocker]():             "Objection", // frozen: schema name
		reflect.TypeFor[api.Operator]():            "Operator",
		reflect.TypeFor[api.Orders]():              "Orders",
		reflect.TypeFor[api.OffsiteBackup]():       "OutsideBackup",
		reflect.TypeFor[api.Overview]():            "Overview",
		reflect.TypeFor[api.Peer]():                "Peer",
		reflect.TypeFor[api.Problem]():             "Problem",
		reflect.TypeFor[api.Prune]():               "Prune",
		reflect.TypeFor[api.Receiver]():            "Receiver",
		reflect.TypeFor[api.ReceiverStatus]():      "ReceiverStatus",
		reflect.TypeFor[api.Record]():              "Record",
		reflect.TypeFor[api.Release]():             "Release",
		reflect.TypeFor[api.Report]():              "Report",
		reflect.TypeFor[api.Restart]():             "Restart",
		reflect.TypeFor[api.Restoration]():         "Restoration",
		reflect.TypeFor[api.RestoreChange]():       "RestoreChange",
		reflect.TypeFor[api.Service]():             "Service",
		reflect.TypeFor[api.Session]():             "Session",
		reflect.TypeFor[api.ShutdownHost]():        "ShutdownHost",
		reflect.TypeFor[api.ShutdownOrder]():       "ShutdownOrder",
		reflect.TypeFor[api.Site]():                "Site",
		reflect.TypeFor[api.SiteServices]():        "SiteServices",
		reflect.TypeFor[api.SiteShutdown]():        "SiteShutdown",
		reflect.TypeFor[api.SiteShutdownRequest](): "SiteShutdownRequest",
		reflect.TypeFor[api.SiteStatus]():          "SiteStatus",
		reflect.TypeFor[api.Software]():            "Software",
		reflect.TypeFor[api.RestartImpact]():       "Stop",
		reflect.TypeFor[api.StoreStatus]():         "StoreStatus",
		reflect.TypeFor[api.Ticket]():              "Ticket",
		reflect.TypeFor[api.Update]():              "Update",
		reflect.TypeFor[api.Vitals]():              "Vitals",
		reflect.TypeFor[api.Member]():              "Vote",

		reflect.TypeFor[api.CPUInfo]():      "",
		reflect.TypeFor[api.FirmwareInfo](): "",
		reflect.TypeFor[api.SystemInfo]():   "",

		reflect.TypeFor[api.List[*api.Alarm]]():               "AlarmList",
		reflect.TypeFor[api.List[*api.ControllerAuthority]](): "ControllerAuthorityList",
		reflect.TypeFor[api.List[api.LinkStatus]]():           "LinkStatusList",
		reflect.TypeFor[api.List[*api.Entry]]():               "EntryList",
		reflect.TypeFor[api.List[*api.Host]]():                "HostList",
		reflect.TypeFor[api.List[catalogue.Kind]]():           "KindList",
		reflect.TypeFor[api.List[*api.Operator]]():            "OperatorList",
		reflect.TypeFor[api.List[api.Receiver]]():             "ReceiverList",
		reflect.TypeFor[api.List[*api.Record]]():              "RecordList",
		reflect.TypeFor[api.List[api.Release]]():              "ReleaseList",
		reflect.TypeFor[api.List[*api.Session]]():             "SessionList",
		reflect.TypeFor[api.List[spec.SiteRevision]]():        "SiteRevisionList",
		reflect.TypeFor[api.List[string]]():                   "StringList",
		reflect.TypeFor[api.List[*api.Update]]():              "UpdateList",

		reflect.TypeFor[catalogue.Kind]():  "Kind",
		reflect.TypeFor[catalogue.Limit](): "Limit",
		reflect.TypeFor[catalogue.Step]():  "Step",
		reflect.TypeFor[catalogue.Worse](): "Worse",

		reflect.TypeFor[images.Declaration](): "ReleaseDeclaration",
		reflect.TypeFor[images.Series]():      "ComponentSeries",
	})
}

// cloudSchemaNames is like schemaNames, for OpenStack on several hosts.
func cloudSchemaNames() map[reflect.Type]string {
	return map[reflect.Type]string{
		reflect.TypeFor[api.Cloud]():           "Cloud",
		reflect.TypeFor[api.CloudDatabases]():  "CloudDatabases",
		reflect.TypeFor[api.CloudRestore]():    "CloudRestore",
		reflect.TypeFor[api.CloudTrial]():      "CloudTrial",
		reflect.TypeFor[api.UndoPlan]():        "UndoPlan",
		reflect.TypeFor[api.UndoRequest]():     "UndoRequest",
		reflect.TypeFor[api.UndoState]():       "UndoState",
		reflect.TypeFor[api.Evacuation]():      "Evacuation",
		reflect.TypeFor[api.OpenStackStatus](): "OpenStackStatus",

		reflect.TypeFor[api.CloudChange]():      "CloudChange",
		reflect.TypeFor[api.CloudDump]():        "CloudDump",
		reflect.TypeFor[api.CloudRestoration](): "CloudRestoration",
	}
}

// specSchemaNames is like schemaNames, for the types of package spec.
func specSchemaNames() map[reflect.Type]string {
	var cloud spec.OpenStack
	return map[reflect.Type]string{
		reflect.TypeFor[spec.Service]():       "ServiceSpec",
		reflect.TypeFor[spec.AlarmKind]():     "AlarmKind",
		reflect.TypeFor[spec.AuditResource](): "AuditResource",
		reflect.TypeFor[spec.AuditRule]():     "AuditRule",
		reflect.TypeFor[spec.BackupTarget]():  "BackupTarget",
		reflect.TypeFor[spec.Ceph]():          "Ceph",
		reflect.TypeFor[spec.CephDisk]():      "CephDisk",
		reflect.TypeFor[spec.CloudNetwork]():  "CloudNetwork",
		reflect.TypeFor[spec.ClusterAudit]():  "ClusterAudit",
		reflect.TypeFor[spec.Config]():        "Config",
		reflect.TypeFor[spec.HugePages]():     "HugePages",
		reflect.TypeFor[spec.Interface]():     "Interface",
		reflect.TypeFor[spec.Kubelet]():       "Kubelet",
		reflect.TypeFor[spec.Kubernetes]():    "Kubernetes",
		reflect.TypeFor[spec.Memory]():        "Memory",
		reflect.TypeFor[spec.OIDC]():          "OIDC",
		reflect.TypeFor[spec.OpenStack]():     "OpenStack",
		reflect.TypeFor[spec.Tunnel]():        "CloudTunnel",
		reflect.TypeFor[spec.DPDK]():          "CloudDPDK",
		reflect.TypeFor[spec.CPUAllocation](): "Processors", // frozen: schema name
		reflect.TypeFor[spec.Registry]():      "Registry",
		reflect.TypeFor[spec.Resources]():     "Resources",
		reflect.TypeFor[spec.S3Bucket]():      "S3Bucket",
		reflect.TypeFor[spec.SMBShare]():      "SMBShare",
		reflect.TypeFor[spec.SiteConfig]():    "SiteConfig",
		reflect.TypeFor[spec.SiteRevision]():  "SiteRevision",

		reflect.TypeFor[spec.Bond]():             "Bond",
		reflect.TypeFor[spec.BondParameters]():   "BondParameters",
		reflect.TypeFor[spec.Bridge]():           "Bridge",
		reflect.TypeFor[spec.BridgeParameters](): "BridgeParameters",
		reflect.TypeFor[spec.DHCPOverrides]():    "DHCPOverrides",
		reflect.TypeFor[spec.Ethernet]():         "Ethernet",
		reflect.TypeFor[spec.HostNetwork]():      "HostNetwork",
		reflect.TypeFor[spec.LinkSettings]():     "LinkSettings",
		reflect.TypeFor[spec.Match]():            "Match",
		reflect.TypeFor[spec.Nameservers]():      "Nameservers",
		reflect.TypeFor[spec.Network]():          "Network",
		reflect.TypeFor[spec.Route]():            "Route",
		reflect.TypeFor[spec.Subnet]():           "Subnet",
		reflect.TypeFor[spec.Updates]():          "Updates",
		reflect.TypeFor[spec.VLAN]():             "VLAN",

		reflect.TypeFor[spec.Device](): "HostDevice",
		reflect.TypeFor[spec.Module](): "Module",
		reflect.TypeFor[spec.Proxy]():  "Proxy",
		reflect.TypeFor[spec.PTP]():    "PTP",
		reflect.TypeFor[spec.Syslog](): "Syslog",

		reflect.TypeOf(cloud.Flavors).Elem(): "CloudFlavor",
		reflect.TypeOf(cloud.Images).Elem():  "CloudImage",
		reflect.TypeOf(cloud.Routers).Elem(): "CloudRouter",
	}
}
