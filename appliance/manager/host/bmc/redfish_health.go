package bmc

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"roost/appliance/api"
)

// readHealth adds the BMC's rating of the entire system, and the faulty boards. It reports whether that rating is bad.
func (s *survey) readHealth(all []*resource) bool {
	health := s.system.Status.health()
	causes := s.system.Status.messages()
	for _, chassis := range all {
		if slices.ContainsFunc(s.system.Links.Chassis, chassis.same) {
			health = worse(health, chassis.Status.health())
			causes = append(causes, chassis.Status.messages()...)
		} else if isFaulty(strings.ToLower(chassis.Status.Health)) { // a rollup would repeat a fault for each level
			s.addFault("Chassis", chassis)
		}
	}
	system := api.Sensor{Kind: partKind, Name: systemPart, Health: health}
	if isFaulty(health) {
		system.Detail = join(append(causes, s.activeFaults()...))
	}
	if health != "" {
		s.sensors = slices.Insert(s.sensors, 0, system)
	}
	return isFaulty(health)
}

// activeFaults returns the texts in the lists of current faults that Dell and Lenovo keep.
func (s *survey) activeFaults() (texts []string) {
	for _, log := range s.logServices() {
		if log.ID == "FaultList" || log.ID == "ActiveLog" {
			for entry := range s.parts(log.Entries) {
				texts = append(texts, entry.Message)
			}
		}
	}
	return texts
}

// readParts adds the faulty parts. Each costs a request, so it reads only those that no good rollup covers. The rollup
// of a system need not include its storage.
func (s *survey) readParts(degraded bool) {
	for storage := range s.parts(s.system.Storage) {
		before := len(s.sensors)
		if degraded || storage.Status.HealthRollup != "OK" {
			for drive := range members(&resource{Members: storage.Drives}, s.getOptional) {
				s.addFault("Drive", drive)
			}
			for volume := range s.parts(storage.Volumes) {
				s.addFault("Volume", volume)
			}
		}
		if len(s.sensors) == before {
			s.addFault("Storage", storage)
		}
	}
	if !degraded {
		return
	}
	for cpu := range s.parts(s.system.Processors) {
		s.addFault("Processor", cpu)
	}
	for module := range s.parts(s.system.Memory) {
		s.addFault("Memory", module)
	}
}

func (s *survey) parts(l link) iter.Seq[*resource] {
	return members(s.getOptional(l.Path), s.getOptional)
}

// addFault adds a part if it is present and faulty.
func (s *survey) addFault(class string, r *resource) {
	health := r.Status.health()
	details := r.Status.messages()
	if r.FailurePredicted {
		health = worse(health, warning)
		details = append(details, "it predicts its failure")
	}
	if !isFaulty(health) || r.Status.State == "Absent" {
		return
	}
	if r.Status.State != "" && r.Status.State != "Enabled" {
		details = append(details, "state "+r.Status.State)
	}
	if r.SerialNumber != "" {
		details = append(details, "serial number "+r.SerialNumber)
	}
	name := cmp.Or(r.PhysicalLocation.PartLocation.ServiceLabel, r.DeviceLocator, r.ID, r.Name)
	s.sensors = append(s.sensors,
		api.Sensor{Kind: partKind, Name: class + " " + name, Health: health, Detail: join(details)})
}

func (s status) messages() (out []string) {
	for _, c := range s.Conditions {
		out = append(out, c.Message)
	}
	return out
}

// join combines sentences into one clause, without repetitions.
func join(sentences []string) string {
	var out []string
	for _, text := range sentences {
		text = strings.Trim(text, ". ")
		if text != "" && !slices.Contains(out, text) {
			out = append(out, text)
		}
	}
	return strings.Join(out, "; ")
}
