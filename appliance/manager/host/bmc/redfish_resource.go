package bmc

import (
	"encoding/json"
	"slices"
	"strings"
)

// resource has the properties that Roost reads, of all Redfish schemas (DMTF DSP0268).
type resource struct {
	link
	ETag     string `json:"@odata.etag"`
	ID, Name string
	Status   status
	Links    struct {
		Chassis, ComputerSystems, ManagedBy []link
		Managers                            []link // Huawei's name for ManagedBy
		ContainedBy                         link
	}

	// Collections.
	Members  list
	NextPage string `json:"Members@odata.nextLink"`

	// ServiceRoot.
	ProtocolFeaturesSupported struct{ ExpandQuery struct{ NoLinks bool } }

	// ComputerSystem and its parts.
	UUID, SerialNumber, PowerState, DeviceLocator string
	Storage, Volumes, Memory, Processors          link

	Boot     bootOverride
	Settings struct{ SettingsObject link } `json:"@Redfish.Settings"`
	Actions  struct {
		Reset struct {
			Target  string
			Allowed []string `json:"ResetType@Redfish.AllowableValues"`
		} `json:"#ComputerSystem.Reset"`
	}
	Drives           list
	FailurePredicted bool
	PhysicalLocation struct{ PartLocation struct{ ServiceLabel string } }

	// Chassis and its sensors. A value may be a number, null or a text such as "N/A".
	ChassisType, FanName, ReadingType, ReadingUnits, PhysicalContext                string
	Thermal, Power, Sensors, ThermalSubsystem, PowerSubsystem                       link
	LeakDetection, LeakDetectors                                                    link
	Temperatures, Fans, Voltages, PowerControl, PowerSupplies                       list
	Redundancy, FanRedundancy, PowerSupplyRedundancy                                list
	Reading, ReadingCelsius, ReadingVolts, PowerConsumedWatts, LastPowerOutputWatts any

	// LogService and LogEntry.
	LogServices, Entries                                                       link
	LogEntryType, Created, Severity, Message, MessageID, SensorType, EntryCode string
	SensorNumber                                                               int
}

// list is an array of resources, or a single one.
type list []*resource

// UnmarshalJSON implements [json.Unmarshaler]. It keeps at most maxRecords, because a resource is much larger than the
// shortest JSON for it.
func (l *list) UnmarshalJSON(text []byte) error {
	var items []json.RawMessage
	if json.Unmarshal(text, &items) != nil {
		items = append(items, text)
	}
	for _, item := range items[:min(len(items), maxRecords)] {
		r := &resource{}
		_ = json.Unmarshal(item, r) // properties of the wrong type remain empty
		*l = append(*l, r)
	}
	return nil
}

type link struct {
	Path string `json:"@odata.id"`
}

// same ignores the trailing slash, which iLO adds to some links.
func (l link) same(other link) bool {
	return strings.TrimSuffix(l.Path, "/") == strings.TrimSuffix(other.Path, "/")
}

type status struct {
	State, Health, HealthRollup string
	Conditions                  []struct{ Message string }
}

// health returns the worse of the resource's own health and that of its parts, or "".
func (s status) health() string {
	return worse(strings.ToLower(s.Health), strings.ToLower(s.HealthRollup))
}

func worse(a, b string) string {
	order := []string{"", healthy, warning, critical}
	return order[max(0, slices.Index(order, a), slices.Index(order, b))]
}

func isFaulty(health string) bool { return health == warning || health == critical }
