package recipe

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"roost/images"
)

// Service is a service group.
type Service struct {
	images.Service
	At Position `json:"-"`
}

var (
	serviceUnitPattern = regexp.MustCompile(`^[A-Za-z0-9:_.-]+(@[A-Za-z0-9:_.-]+)?\.service$`)
	loopbackURLPattern = regexp.MustCompile(`^http://(localhost|127\.0\.0\.1|\[::1\])(:[0-9]{1,5})?(/[!-~]*)?$`)
)

func (d *decoder) services(n *yaml.Node) (list []Service) {
	once := d.once("service group")
	d.list(n, "services", func(n *yaml.Node) {
		s := images.Service{
			StartTimeout: 2 * time.Minute, StopTimeout: 45 * time.Second, Restarts: 2, RestartWindow: 10 * time.Minute,
		}
		seen := d.mapping(n, "service group",
			field{"name", func(n *yaml.Node) {
				s.Name, _ = d.matching(n, "name", namePattern, `at most 32 of a-z 0-9 -, like "db"`)
			}},
			d.each("units", func(n *yaml.Node) { s.Units = append(s.Units, d.serviceUnit(n)) }),
			d.each("standbyUnits", func(n *yaml.Node) { s.StandbyUnits = append(s.StandbyUnits, d.serviceName(n)) }),
			d.each("checks", func(n *yaml.Node) { s.Checks = append(s.Checks, d.check(n)) }),
			field{"data", func(n *yaml.Node) { s.Data = d.serviceData(n) }},
			field{"timeouts", func(n *yaml.Node) {
				d.mapping(n, "timeouts", d.duration("start", &s.StartTimeout), d.duration("stop", &s.StopTimeout))
			}},
			field{"restarts", func(n *yaml.Node) {
				d.mapping(n, "restarts", d.duration("within", &s.RestartWindow),
					field{"most", func(n *yaml.Node) { s.Restarts, _ = d.number(n, "number of restarts", 0, 100) }})
			}},
		)
		switch {
		case !d.require(n, seen, "service group", "name", "units") || !once(n, s.Name):
		case s.Name == "site":
			d.report(n, "the service group site is built in", "choose another name")
		case len(s.Units) == 0:
			d.report(n, "service group "+s.Name+" has no units", "list at least one")
		default:
			list = append(list, Service{s, d.at(n)})
		}
	})
	return list
}

// each returns a field whose value is a list.
func (d *decoder) each(name string, visit func(*yaml.Node)) field {
	return field{name, func(n *yaml.Node) { d.list(n, name, visit) }}
}

// duration returns a field whose value is a duration.
func (d *decoder) duration(name string, into *time.Duration) field {
	return field{name, func(n *yaml.Node) {
		s, ok := d.text(n, name)
		*into, _ = time.ParseDuration(s)
		if ok && (*into < time.Second || *into > 24*time.Hour) {
			d.report(n, fmt.Sprintf("%q is not a valid duration", shorten(s)), `write one from 1s to 24h, like "45s"`)
		}
	}}
}

func (d *decoder) serviceName(n *yaml.Node) string {
	s, _ := d.matching(n, "service unit", serviceUnitPattern, `the full name of a service, like "db.service"`)
	return s
}

func (d *decoder) serviceUnit(n *yaml.Node) images.ServiceUnit {
	u := images.ServiceUnit{Impact: "critical"}
	if n.Kind == yaml.ScalarNode {
		u.Unit = d.serviceName(n)
		return u
	}
	seen := d.mapping(n, "unit",
		field{"unit", func(n *yaml.Node) { u.Unit = d.serviceName(n) }},
		field{"impact", func(n *yaml.Node) { u.Impact, _ = d.choice(n, "impact", "critical", "major", "minor") }},
	)
	d.require(n, seen, "unit", "unit")
	return u
}

func (d *decoder) serviceData(n *yaml.Node) images.ServiceData {
	path := ""
	owner := "root"
	group := "root"
	seen := d.mapping(n, "data",
		field{"path", func(n *yaml.Node) { path = d.statePath(n) }},
		field{"owner", func(n *yaml.Node) { owner, group = d.owner(n) }},
	)
	d.require(n, seen, "data", "path")
	return images.ServiceData{Path: path, Owner: owner + ":" + group}
}

func (d *decoder) check(n *yaml.Node) images.Check {
	c := images.Check{Every: 5 * time.Second, Timeout: 5 * time.Second, Failures: 3}
	seen := d.mapping(n, "check",
		field{"unit", func(n *yaml.Node) { c.Unit = d.serviceName(n) }},
		d.each("exec", func(n *yaml.Node) { s, _ := d.text(n, "argument"); c.Exec = append(c.Exec, s) }),
		field{"user", func(n *yaml.Node) { c.User, _ = d.matching(n, "user name", accountPattern, accountForm) }},
		field{"tcp", func(n *yaml.Node) { c.TCP, _ = d.number(n, "port", 1, 65535) }},
		field{"http", func(n *yaml.Node) {
			c.HTTP, _ = d.matching(n, "URL", loopbackURLPattern, `a local one, like "http://localhost:8080/health"`)
		}},
		d.duration("every", &c.Every), d.duration("timeout", &c.Timeout),
		field{"failures", func(n *yaml.Node) { c.Failures, _ = d.number(n, "number of failures", 1, 100) }},
	)
	kinds := slices.DeleteFunc([]string{"exec", "tcp", "http"}, func(kind string) bool { return seen[kind] == nil })
	switch {
	case !d.require(n, seen, "check", "unit"):
	case len(kinds) != 1:
		d.report(n, fmt.Sprintf("the check has %d of exec, tcp, http", len(kinds)), "give exactly one")
	case kinds[0] == "exec" && (len(c.Exec) == 0 || !strings.HasPrefix(c.Exec[0], "/")):
		d.report(n, "the program of the check has no absolute path", "write exec: [/usr/bin/…]")
	}
	return c
}

// validateServices checks that each unit and each data directory belongs to one group.
func (r *Recipe) validateServices(d *decoder) {
	groups := map[string]string{}                         // by unit
	dirs := []string{"/var/lib/roost/", "/var/lib/ceph/"} // that a volume must not hide
	for _, s := range r.Services {
		for _, unit := range s.AllUnits() {
			if other := groups[unit]; other != "" {
				d.reportAt(s.At, fmt.Sprintf("%s is already in service group %s", unit, other), "list it once")
			}
			groups[unit] = s.Name
		}
		for _, c := range s.Checks {
			if groups[c.Unit] != s.Name {
				d.reportAt(s.At, fmt.Sprintf("service group %s checks %s, which is not its unit", s.Name, c.Unit),
					didYouMean(c.Unit, s.AllUnits()))
			}
		}
		if s.Data.Path == "" {
			continue
		}
		own := s.Data.Path + "/"
		for _, dir := range dirs {
			if strings.HasPrefix(dir, own) || strings.HasPrefix(own, dir) {
				d.reportAt(s.At, "the data of service group "+s.Name+" overlaps "+dir, "choose a directory of its own")
			}
		}
		dirs = append(dirs, own)
	}
}
