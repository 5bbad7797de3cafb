package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"
)

// UPS is the uninterruptible power supply of all hosts. Set either driver or server.
type UPS struct {
	// Driver is the NUT driver that the controllers run, such as usbhid-ups or nutdrv_qx for a USB cable to one of
	// them, or snmp-ups for a network card.
	Driver string `json:"driver,omitempty" example:"usbhid-ups"`
	// Port is the address of the network card, or the serial device. USB needs none.
	Port string `json:"port,omitempty" default:"auto" example:"10.77.0.5"`
	// Options are further settings of the driver, from its manual page. A flag has an empty value.
	Options map[string]string `json:"options,omitempty" example:"{vendorid: '051d'}"`
	// Server is a UPS of another NUT server, such as a NAS, as NAME@HOST or NAME@HOST:PORT. That protocol is neither
	// encrypted nor signed, so use a trusted network. The site only reads this UPS, and never switches it off.
	Server string `json:"server,omitempty" example:"ups@nas.example"`
	// Username selects SNMPv3 with SHA and AES.
	Username string `json:"username,omitempty" example:"roost"`
	// Password is the password of that user, or else the SNMP community. It is never shown; omit it to keep the stored
	// one.
	Password string `json:"password,omitempty" writeOnly:"true" example:"PASSWORD"`
	// Reserve is the remaining runtime at which the site shuts down, from 4m to 1h. The last three minutes are for the
	// hosts to power off.
	Reserve string `json:"reserve,omitempty" default:"6m" example:"10m"`
	// Recharge is how long workloads wait after an outage for the battery to regain that reserve, at most 4h. With 0s
	// they wait only for stable mains, or for two minutes without contact, and may lose their power.
	Recharge string `json:"recharge,omitempty" default:"15m" example:"5m"`
}

// SNMPDriver is the driver for network cards.
const SNMPDriver = "snmp-ups"

// ReserveTime returns Reserve or its default.
func (u *UPS) ReserveTime() time.Duration {
	d, _ := time.ParseDuration(cmp.Or(u.Reserve, "6m")) // it was validated
	return d
}

// RechargeTime returns Recharge or its default.
func (u *UPS) RechargeTime() time.Duration {
	d, _ := time.ParseDuration(cmp.Or(u.Recharge, "15m")) // it was validated
	return d
}

// Remote returns the parts of Server: the name of the UPS, and HOST:PORT.
func (u *UPS) Remote() (name, address string) {
	name, address, _ = strings.Cut(u.Server, "@")
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), "3493")
	}
	return name, address
}

var (
	nutName = regexp.MustCompile(`^\w[\w.-]{0,63}$`)
	nutText = regexp.MustCompile(`^[ -~]{0,200}$`) // NUT discards other characters
)

func (u *UPS) validate() error {
	if u == nil {
		return nil
	}
	check := func(field, text string, least, most time.Duration, want string) error {
		if d, err := time.ParseDuration(text); text != "" && (err != nil || d < least || d > most) {
			return fmt.Errorf("cannot use %q as ups.%s: want a duration from %s", text, field, want)
		}
		return nil
	}
	return cmp.Or(u.validateSource(), u.validateAccount(), u.validateOptions(),
		check("reserve", u.Reserve, 4*time.Minute, time.Hour, "4m to 1h"),
		check("recharge", u.Recharge, 0, 4*time.Hour, "0s to 4h"))
}

func (u *UPS) validateSource() error {
	name, address := u.Remote()
	host, port, _ := net.SplitHostPort(address)
	switch {
	case u.Driver != "" && u.Server != "":
		return errors.New(`cannot use "ups": want either a driver or a server; to change from one to the other, set ` +
			`the entire section, such as 'ups={server: ups@nas.example}'`)
	case u.Driver == "" && u.Server == "":
		return errors.New(`cannot use "ups": want either a driver, such as usbhid-ups, or a server`)
	case u.Server != "" && (!nutName.MatchString(name) || !isServer(host, port)):
		return fmt.Errorf("cannot use %q as ups.server: want NAME@HOST or NAME@HOST:PORT, such as ups@nas.example",
			u.Server)
	case u.Server != "" && (u.Port != "" || len(u.Options) > 0):
		return errors.New(`cannot use "ups": port and options belong to a driver; remove them, or the server`)
	case u.Server != "":
		return nil
	case !nutName.MatchString(u.Driver):
		return fmt.Errorf("cannot use %q as ups.driver: want the name of a NUT driver, such as usbhid-ups", u.Driver)
	case !nutText.MatchString(u.Port):
		return fmt.Errorf("cannot use %q as ups.port: want an address or a path", u.Port)
	case u.Driver == SNMPDriver && !u.hasCardAddress():
		return fmt.Errorf("cannot use %q as ups.port: want the network card as HOST or HOST:PORT", u.Port)
	}
	return nil
}

func (u *UPS) hasCardAddress() bool {
	host, port, err := net.SplitHostPort(u.Port)
	if err != nil {
		return u.Port != "auto" && isServer(u.Port, "161")
	}
	return isServer(host, port)
}

func (u *UPS) validateAccount() error {
	const minSNMPPassword = 8 // RFC 3414 section 11.2
	switch {
	case !nutText.MatchString(u.Username) || !nutText.MatchString(u.Password):
		return errors.New(`cannot use "ups": want a username and a password of up to 200 printable ASCII characters`)
	case u.Username+u.Password != "" && !u.HasAccount():
		return errors.New(`cannot use "ups": only the driver snmp-ups takes a username or password; remove them`)
	case u.Username != "" && u.Password != "" && len(u.Password) < minSNMPPassword:
		return errors.New(`cannot use "ups": SNMPv3 needs a password of at least 8 characters`)
	}
	return nil
}

func (u *UPS) validateOptions() error {
	for _, name := range slices.Sorted(maps.Keys(u.Options)) {
		switch lower := strings.ToLower(name); {
		case strings.Contains(lower, "password") || lower == "community" || lower == "secname":
			return fmt.Errorf("cannot use %q in ups.options: options are not secret; set ups.username and ups.password",
				name)
		case slices.Contains([]string{"driver", "port", "user", "group"}, lower):
			return fmt.Errorf("cannot use %q in ups.options: the site sets it; remove it", name)
		case !nutName.MatchString(name) || !nutText.MatchString(u.Options[name]):
			return fmt.Errorf("cannot use %q in ups.options: want a name from the driver's manual page, and a value "+
				"in ASCII", name)
		}
	}
	return nil
}

// HasAccount reports whether the section, which may be nil, needs a password.
func (u *UPS) HasAccount() bool { return u != nil && u.Driver == SNMPDriver }

// WithoutPassword returns a copy of the section, which may be nil.
func (u *UPS) WithoutPassword() *UPS {
	if u == nil {
		return nil
	}
	out := *u
	out.Password = ""
	return &out
}

// keepPassword takes an omitted password from have. It never sends a stored password to another device.
func (u *UPS) keepPassword(have *UPS) (*UPS, error) {
	if !u.HasAccount() || u.Password != "" {
		return u, nil
	}
	if have == nil || have.Driver != u.Driver || have.Port != u.Port || have.Username != u.Username {
		return nil, errors.New(`cannot use "ups": want ups.password, with the user's password or the SNMP community`)
	}
	out := *u
	out.Password = have.Password
	return &out, nil
}
