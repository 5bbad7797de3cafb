package images

import "time"

// ServicesPath is the file in an image that lists its service groups as JSON.
const ServicesPath = "/usr/lib/roost/services.json"

// Service is a release's definition of a service group: units that the site starts, monitors and moves together.
type Service struct {
	Name         string        `json:"name"`
	Units        []ServiceUnit `json:"units"` // units in start order
	StandbyUnits []string      `json:"standbyUnits,omitempty"`
	Checks       []Check       `json:"checks,omitempty"`
	Data         ServiceData   `json:"data,omitzero"`

	StartTimeout  time.Duration `json:"startTimeout"` // timeout of each unit
	StopTimeout   time.Duration `json:"stopTimeout"`
	Restarts      int           `json:"restarts"` // restarts of each unit within RestartWindow
	RestartWindow time.Duration `json:"restartWindow"`
}

// ServiceUnit is a unit of an active instance.
type ServiceUnit struct {
	Unit   string `json:"unit"`
	Impact string `json:"impact"` // impact of its failure: minor, major or critical
}

// Check is a periodic health check of a unit. It has one of Exec, TCP and HTTP.
type Check struct {
	Unit     string        `json:"unit"`
	Exec     []string      `json:"exec,omitempty"`
	User     string        `json:"user,omitempty"` // user of Exec; empty: a dynamic one
	TCP      int           `json:"tcp,omitempty"`  // port on the loopback interface
	HTTP     string        `json:"http,omitempty"` // URL on the loopback interface
	Every    time.Duration `json:"every"`
	Timeout  time.Duration `json:"timeout"`
	Failures int           `json:"failures"` // failures in a row, after which the unit has failed
}

// ServiceData is the directory at which an instance's volume is mounted.
type ServiceData struct {
	Path  string `json:"path"`
	Owner string `json:"owner"` // USER:GROUP
}

// AllUnits returns the units of active instances and of standby hosts.
func (s *Service) AllUnits() (names []string) {
	for _, u := range s.Units {
		names = append(names, u.Unit)
	}
	return append(names, s.StandbyUnits...)
}

// RuntimeDir returns the directory with the group's state on a running host.
func (s *Service) RuntimeDir() string { return "/run/roost/services/" + s.Name }

// EnvironmentFile returns the file with the variables of an instance. It exists only on the instance's host.
func (s *Service) EnvironmentFile() string { return s.RuntimeDir() + "/environment" }
