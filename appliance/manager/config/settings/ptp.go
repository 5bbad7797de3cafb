package settings

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/spec"
)

const (
	ptp4l     = "usr/sbin/ptp4l"
	ptpUnit   = "roost-ptp4l.service"
	phcUnit   = "roost-phc2sys.service" // copies the time from the NIC's clock to the system's
	timesyncd = "systemd-timesyncd.service"
	chrony    = "chrony.service"

	// sourceTimeout spans several queries, because pmc waits only 100 ms for a response.
	sourceTimeout = 30 * time.Second
)

// ptpFile returns the configuration of ptp4l(8), phc2sys(8) and pmc(8). Like the NTP clients, they step the clock at
// any time.
func ptpFile(p spec.PTP, contained bool) component.File {
	text := fmt.Sprintf(`[global]
clientOnly 1
domainNumber %d
network_transport %s
delay_mechanism %s
time_stamping %s
step_threshold 0.5
summary_interval 10
uds_address /run/ptp/ptp4l
uds_ro_address /run/ptp/ptp4lro
`, p.Domain, p.Transport, p.DelayMechanism, p.Timestamping)
	if contained {
		text += "free_running 1\n"
	}
	return component.File{Path: linux.PTPFile, Mode: 0o644, Text: text}
}

func ptpUnits(p spec.PTP, contained bool) []component.Unit {
	unit := func(name, description, command, writes, capabilities string) component.Unit {
		if !contained {
			capabilities += " CAP_SYS_TIME"
		}
		return component.Unit{
			Name: name, Description: description, Reads: []string{linux.PTPFile},
			Head:    []string{"Wants=save-clock.timer", "StartLimitIntervalSec=0"},
			Program: []string{command, "-f /" + linux.PTPFile},
			Lines: append(component.Confinement("RestrictNamespaces=yes", "MemoryDenyWriteExecute=yes",
				"CapabilityBoundingSet="+capabilities),
				writes, "DeviceAllow=char-ptp rw", "Type=exec", "Restart=always", "RestartSec=10"),
		}
	}
	units := []component.Unit{unit(ptpUnit, "PTP client", "/"+ptp4l+" -i "+p.Interface, "RuntimeDirectory=ptp",
		"CAP_NET_BIND_SERVICE CAP_NET_RAW CAP_NET_ADMIN")}
	if p.Timestamping == "hardware" && !contained {
		// The path of its socket, in /run, is not configurable.
		units = append(units, unit(phcUnit, "System time from the PTP hardware clock",
			"/usr/sbin/phc2sys -a -r -u 1024", "ReadWritePaths=/run", ""))
	}
	return units
}

// applyPTP hands the clock to linuxptp, or back to NTP.
func (a *Agent) applyPTP(ctx context.Context, p *spec.PTP) error {
	if p == nil {
		return a.removePTP(ctx)
	}
	if !a.exists(ptp4l) {
		return errors.New(`cannot use "ptp": this release has no linuxptp; lock its recipe again and update the host`)
	}
	units := ptpUnits(p.Defaults(), a.Contained)
	var errs []error
	for _, u := range units {
		errs = append(errs, u.File().Write(a.Root))
	}
	first := !a.exists(linux.PTPFile)
	errs = append(errs, ptpFile(p.Defaults(), a.Contained).Write(a.Root), a.Machine.StopUnit(ctx, timesyncd))
	if first { // package chrony starts it again, without control of the clock
		errs = append(errs, a.Machine.StopUnit(ctx, chrony))
	}
	if len(units) == 1 {
		errs = append(errs, a.removeUnit(ctx, phcUnit))
	}
	err := errors.Join(errs...)
	for _, u := range units {
		if err == nil && component.Runs(ctx, a.Machine, a.Root, u, "active") != nil {
			err = a.Machine.StartUnit(ctx, u.Name)
		}
	}
	return err
}

// removePTP removes the unit of ptp4l last, because it marks the removal as due.
func (a *Agent) removePTP(ctx context.Context) error {
	if !a.exists(component.UnitDir + "/" + ptpUnit) {
		return nil
	}
	err := errors.Join(a.removeUnit(ctx, phcUnit), a.Machine.StopUnit(ctx, ptpUnit))
	if err == nil {
		err = ignoreMissing(os.Remove(a.path(linux.PTPFile)))
	}
	if err == nil && !a.exists(component.UnitDir+"/"+chrony) {
		err = a.Machine.StartUnit(ctx, timesyncd)
	}
	if err != nil {
		return err
	}
	return a.removeUnit(ctx, ptpUnit)
}

func (a *Agent) removeUnit(ctx context.Context, unit string) error {
	if err := a.Machine.StopUnit(ctx, unit); err != nil {
		return err
	}
	return ignoreMissing(os.Remove(a.path(component.UnitDir + "/" + unit)))
}

// ptpSample is the state of ptp4l.
type ptpSample struct {
	port    string // state of the port, as in IEEE 1588
	ingress int64  // time of the last Sync message, in nanoseconds; 0 without a source
	offset  int64  // nanoseconds from the source
}

// parsePMC parses the responses TIME_STATUS_NP and PORT_DATA_SET in the output of pmc. Missing values are zero.
func parsePMC(text string) (s ptpSample) {
	for line := range strings.Lines(text) {
		switch words := strings.Fields(line); {
		case len(words) != 2:
		case words[0] == "portState":
			s.port = words[1]
		case words[0] == "ingress_time":
			s.ingress, _ = strconv.ParseInt(words[1], 10, 64)
		case words[0] == "master_offset":
			s.offset, _ = strconv.ParseInt(words[1], 10, 64)
		}
	}
	return s
}

// ptpStatus is the last sample with a new Sync message.
type ptpStatus struct {
	ptpSample
	at       time.Time // time of the sample, or of the first query
	severity catalogue.Severity
}

// checkPTP returns the conditions of the clock.
func (a *Agent) checkPTP(ctx context.Context, c *spec.Config) []api.Condition {
	if c.PTP == nil || !a.exists(linux.PTPFile) {
		a.ptp = ptpStatus{}
		return nil
	}
	out, _ := a.Machine.Run(ctx, nil, "pmc", "-u", "-b", "0", "-d", strconv.Itoa(c.PTP.Domain),
		"-s", "/run/ptp/ptp4lro", "GET TIME_STATUS_NP", "GET PORT_DATA_SET") // an error counts as no source
	s := parsePMC(string(out))
	locked := s.port == "SLAVE" || a.Contained && s.port == "UNCALIBRATED" // a free-running clock never locks
	if locked && s.ingress != 0 && s.ingress != a.ptp.ingress {
		a.ptp.ptpSample = s
		a.ptp.at = time.Now()
	} else if a.ptp.at.IsZero() {
		a.ptp.at = time.Now()
	}
	const clock = "/clock/ptp"
	if time.Since(a.ptp.at) >= sourceTimeout {
		return a.condition(c, "clock-source-lost", clock, "PTP is not locked to a source on "+c.PTP.Interface)
	}
	kind, _ := catalogue.Of(c.Alarms, "clock-offset-high")
	a.ptp.severity = kind.Evaluate(math.Abs(float64(a.ptp.offset))/1e3, a.ptp.severity)
	if a.ptp.severity == "" {
		return nil
	}
	return a.condition(c, kind.ID, clock,
		fmt.Sprintf("the clock differs from its PTP source by %g µs or more", kind.Limit.Value))
}
