package api

import (
	"fmt"
	"math"
	"time"

	"roost/images/bytesize"
)

// Usage has the values of gauges by name. A gauge that was not measured is absent.
type Usage map[string]float64

// Names of the gauges.
const (
	GaugeCPU         = "cpu"
	GaugeMemory      = "memory"
	GaugeDisk        = "disk"
	GaugeDiskRead    = "diskRead"
	GaugeDiskWrite   = "diskWrite"
	GaugeReceive     = "networkReceive"
	GaugeTransmit    = "networkTransmit"
	GaugeTemperature = "temperature"
	GaugeIOWait      = "ioWait"

	GaugeLoad1    = "load1"
	GaugeLoad5    = "load5"
	GaugeLoad15   = "load15"
	GaugeUptime   = "uptime"
	GaugeDiskSize = "diskSize"

	GaugeCPUCount   = "cpuCount"
	GaugeMemorySize = "memorySize"

	GaugeStored   = "stored"
	GaugeCapacity = "capacity"
)

// Unit is the unit of a gauge.
type Unit string

// The units.
const (
	Ratio          Unit = "ratio" // a fraction from 0 to 1
	Bytes          Unit = "bytes"
	BytesPerSecond Unit = "bytesPerSecond"
	Celsius        Unit = "celsius"
)

// Format returns a value with its unit. Bytes have decimal prefixes, as disks and links do.
func (u Unit) Format(value float64) string {
	switch u {
	case Ratio:
		return fmt.Sprintf("%.0f %%", 100*value)
	case Celsius:
		return fmt.Sprintf("%d °C", int(math.Round(value)))
	case BytesPerSecond:
		return Bytes.Format(value) + "/s"
	}
	return bytesize.Decimal(int64(math.Round(value)))
}

// Gauge describes one value of a [Usage].
type Gauge struct {
	Name  string `json:"name"`  // key of its values
	Title string `json:"title"` // display name
	// Unit of its values; a ratio is between 0 and 1.
	Unit Unit `json:"unit" enum:"ratio,bytes,bytesPerSecond,celsius"`
}

// HostGauges returns the gauges of a host. The stored history depends on their order.
func HostGauges() []Gauge {
	return []Gauge{
		{GaugeCPU, "CPU", Ratio}, {GaugeMemory, "Memory", Ratio}, {GaugeDisk, "Disk", Ratio},
		{GaugeDiskRead, "Read", BytesPerSecond}, {GaugeDiskWrite, "Written", BytesPerSecond},
		{GaugeReceive, "Received", BytesPerSecond}, {GaugeTransmit, "Sent", BytesPerSecond},
		{GaugeTemperature, "Temperature", Celsius}, {GaugeIOWait, "I/O delay", Ratio},
	}
}

// CurrentGauges returns the names of the gauges that a host reports besides [HostGauges]. They have no history.
func CurrentGauges() []string {
	return []string{GaugeLoad1, GaugeLoad5, GaugeLoad15, GaugeUptime, GaugeDiskSize}
}

// CephGauges returns the gauges of Ceph. Both count one replica. The stored history depends on their order.
func CephGauges() []Gauge {
	return []Gauge{{GaugeStored, "Stored", Bytes}, {GaugeCapacity, "Capacity", Bytes}}
}

// VMGauges returns the gauges of a VM. The stored history depends on their order.
func VMGauges() []Gauge {
	return []Gauge{
		{GaugeCPU, "CPU", Ratio}, {GaugeMemory, "Memory", Ratio},
		{GaugeDiskRead, "Read", BytesPerSecond}, {GaugeDiskWrite, "Written", BytesPerSecond},
		{GaugeReceive, "Received", BytesPerSecond}, {GaugeTransmit, "Sent", BytesPerSecond},
	}
}

// Periods returns the names of the periods that graphs cover, the shortest first.
func Periods() []string { return []string{"hour", "day", "week", "month", "year"} }

// SiteUsage is the current usage of a site's hosts and of its Ceph cluster.
type SiteUsage struct {
	Hosts []HostUsage `json:"hosts"` // hosts in service, sorted by name
	// Sums of the hosts that report them: cpuCount, and memorySize and diskSize in bytes. The ratios cpu, memory and
	// disk are the shares of these that are in use.
	Total Usage `json:"total,omitempty"`
	// Bytes of one replica in Ceph: stored and capacity. Absent without a running cluster.
	Ceph     Usage     `json:"ceph,omitempty"`
	CephFull time.Time `json:"cephFull,omitzero"` // forecast of when Ceph will be full; absent without a trend
}

// HostUsage is the current usage of one host.
type HostUsage struct {
	Host string `json:"host"` // host ID
	Name string `json:"name"` // host name
	// Ratios cpu, ioWait, memory and disk; diskRead, diskWrite, networkReceive and networkTransmit in bytes per
	// second; temperature in degrees Celsius; the load averages load1, load5 and load15; uptime in seconds; diskSize in
	// bytes. Absent if the host is offline, or if its release does not report them.
	Usage Usage `json:"usage,omitempty"`
}

// Graphs is the usage of a host, of a VM or of Ceph during one period.
type Graphs struct {
	// Period that the graphs cover.
	Period string       `json:"period" enum:"hour,day,week,month,year"`
	From   time.Time    `json:"from"`   // start of the first step
	To     time.Time    `json:"to"`     // end of the last step, which is in progress
	Step   int          `json:"step"`   // seconds that one point covers
	Gauges []Gauge      `json:"gauges"` // gauges that the points can have
	Points []GraphPoint `json:"points"` // oldest first; a step without samples has no point
	Marks  []GraphMark  `json:"marks"`  // alarms and updates, oldest first
	// Forecast of when Ceph will be full; absent for a host, and without a trend.
	Full time.Time `json:"full,omitzero"`
}

// Steps returns the number of steps in the period.
func (g *Graphs) Steps() int { return g.StepOf(g.To) }

// StepOf returns the number of the step that contains a time, from 0.
func (g *Graphs) StepOf(t time.Time) int { return int(t.Unix()-g.From.Unix()) / max(g.Step, 1) }

// Summary returns a gauge's mean in the last step that has it, and its mean and peak in the entire period. ok is false
// if no point has the gauge.
func (g *Graphs) Summary(gauge string) (last, mean, peak float64, ok bool) {
	n := 0.0
	for _, p := range g.Points {
		if value, measured := p.Mean[gauge]; measured {
			n++
			if n == 1 || p.Peak[gauge] > peak {
				peak = p.Peak[gauge]
			}
			last = value
			mean += (value - mean) / n
		}
	}
	return last, mean, peak, n > 0
}

// GraphPoint summarizes the samples of one step.
type GraphPoint struct {
	Time time.Time `json:"time"` // start of the step
	Mean Usage     `json:"mean"` // mean of each gauge, by name
	Peak Usage     `json:"peak"` // highest sample of each gauge, by name
}

// GraphMark is a run of steps in which an alarm was active or an update was running. Of several alarms in one step,
// only the most severe one is marked.
type GraphMark struct {
	// Cause of the mark.
	Kind     string    `json:"kind" enum:"alarm,update"`
	Name     string    `json:"name"`               // kind or custom name of the alarm, or version of the update
	Severity Severity  `json:"severity,omitempty"` // severity of the alarm
	From     time.Time `json:"from"`               // start of the first step
	To       time.Time `json:"to"`                 // end of the last step
}
