package redfish

import (
	"fmt"
	"path"
	"slices"
	"time"
)

const (
	root        = "/redfish/v1"
	system      = root + "/Systems/1"
	resetAction = system + "/Actions/ComputerSystem.Reset"
	eventLog    = system + "/LogServices/SEL"
	chassis     = root + "/Chassis/1"
)

type object = map[string]any

// tree holds resources by path.
type tree map[string]object

func link(to string) object { return object{"@odata.id": to} }

// add adds a resource, and returns a link to it.
func (t tree) add(at, schema string, o object) object {
	o["@odata.id"] = at
	o["@odata.type"] = "#" + schema + ".v1_1_0." + schema
	o["Id"] = path.Base(at)
	if o["Name"] == nil {
		o["Name"] = schema
	}
	t[at] = o
	return link(at)
}

// collect adds a collection, and returns a link to it.
func (t tree) collect(at, schema string, members ...object) object {
	t[at] = object{
		"@odata.id": at, "@odata.type": fmt.Sprintf("#%sCollection.%[1]sCollection", schema), "Name": path.Base(at),
		"Members": append([]object{}, members...), "Members@odata.count": len(members),
	}
	return link(at)
}

func (b *BMC) resources() tree {
	t := tree{"/redfish": {"v1": root + "/"}}
	t.add(root, "ServiceRoot", object{
		"RedfishVersion": "1.6.0", "UUID": b.UUID,
		"Systems": t.collect(root+"/Systems", "ComputerSystem", b.addSystem(t)),
		"Chassis": t.collect(root+"/Chassis", "Chassis", b.addChassis(t)),
		"Links":   object{"Sessions": t.collect(root+"/SessionService/Sessions", "Session")},
	})
	return t
}

func (b *BMC) addSystem(t tree) object {
	u := b.UUID
	serial := b.Serial
	override := b.override()
	if b.has(OtherMachine) {
		u = "5f1c7a52-90be-4d36-8c11-7e02a4d9b6f3"
		serial = "other-machine"
	}
	if b.has(SwappedUUID) {
		u = u[6:8] + u[4:6] + u[2:4] + u[0:2] + "-" + u[11:13] + u[9:11] + "-" + u[16:18] + u[14:16] + u[18:]
	}
	for _, entry := range b.log {
		t[fmt.Sprint(entry["@odata.id"])] = entry
	}
	log := t.add(eventLog, "LogService", object{
		"LogEntryType": "SEL", "Entries": t.collect(eventLog+"/Entries", "LogEntry", b.log...),
	})
	return t.add(system, "ComputerSystem", object{
		"UUID": u, "SerialNumber": serial, "Manufacturer": "Roost", "SystemType": "Physical",
		"Boot": object{
			"BootSourceOverrideEnabled": override.BootSourceOverrideEnabled,
			"BootSourceOverrideTarget":  override.BootSourceOverrideTarget,
			"BootSourceOverrideMode":    override.BootSourceOverrideMode,

			"BootSourceOverrideTarget@Redfish.AllowableValues": []string{"None", "Pxe"},
		},
		"Actions": object{"#ComputerSystem.Reset": object{
			"target": resetAction, "ResetType@Redfish.AllowableValues": []string{"On", "ForceOff"},
		}},
		"LogServices": t.collect(path.Dir(eventLog), "LogService", log),
		"Links":       object{"Chassis": []object{link(chassis)}},
	})
}

// part returns a sensor whose property has the first value, or the second one during a fault.
func (b *BMC) part(name string, fault Fault, property string, values ...int) object {
	health := "OK"
	if b.has(fault) {
		health = "Critical"
		values = values[1:]
	}
	return object{
		"Name": name, "MemberId": "0", property: values[0], "Status": object{"State": "Enabled", "Health": health},
	}
}

func (b *BMC) addChassis(t tree) object {
	o := object{"ChassisType": "RackMount"}
	fan := b.part("Fan 1", FanFailed, "Reading", 4200, 0)
	fan["ReadingUnits"] = "RPM"
	supply := b.part("Supply 1", SupplyFailed, "LastPowerOutputWatts", 120, 0)
	absent := object{"Name": "Supply 2", "MemberId": "1", "Status": object{"State": "Absent", "Health": "Critical"}}
	if !b.has(NoThermal) {
		o["Thermal"] = t.add(chassis+"/Thermal", "Thermal", object{
			"Temperatures": []object{b.part("CPU", Hot, "ReadingCelsius", 45, 101)}, "Fans": []object{fan},
		})
		o["Power"] = t.add(chassis+"/Power", "Power", object{"PowerSupplies": []object{supply, absent}})
		return t.add(chassis, "Chassis", o)
	}
	const sensors, supplies = chassis + "/Sensors", chassis + "/PowerSubsystem/PowerSupplies"
	cpu := b.part("CPU", Hot, "Reading", 45, 101)
	cpu["ReadingType"] = "Temperature"
	cpu["ReadingUnits"] = "Cel"
	fan["ReadingType"] = "Rotational"
	o["Sensors"] = t.collect(sensors, "Sensor", t.add(sensors+"/1", "Sensor", cpu), t.add(sensors+"/2", "Sensor", fan))
	o["PowerSubsystem"] = t.add(path.Dir(supplies), "PowerSubsystem", object{
		"PowerSupplies": t.collect(supplies, "PowerSupply",
			t.add(supplies+"/1", "PowerSupply", supply), t.add(supplies+"/2", "PowerSupply", absent)),
	})
	return t.add(chassis, "Chassis", o)
}

// setFaults logs the hardware faults that are new.
func (b *BMC) setFaults(faults []Fault) {
	texts := map[Fault]string{
		Hot: "CPU is too hot.", FanFailed: "Fan 1 has failed.", SupplyFailed: "Supply 1 has failed.",
	}
	for _, f := range faults {
		if texts[f] != "" && !b.has(f) {
			b.record("Critical", texts[f])
		}
	}
	b.faults = faults
}

// record adds a log entry. The newest is first, as in iDRAC.
func (b *BMC) record(severity, message string) {
	entry := object{
		"EntryType": "SEL", "Severity": severity, "Message": message, "Created": time.Now().Format(time.RFC3339),
	}
	tree{}.add(fmt.Sprint(eventLog, "/Entries/", len(b.log)+1), "LogEntry", entry)
	b.log = slices.Insert(b.log, 0, entry)
}
