package api

import (
	"strings"
	"time"

	"roost/images"
)

// Lifetimes of sessions.
const (
	SessionLifetime    = 12 * time.Hour // each extension restarts it
	DeviceLifetime     = 90 * 24 * time.Hour
	maxSessionLifetime = 7 * 24 * time.Hour // including all extensions
)

// Ticket lets a browser sign in to the console once.
type Ticket struct {
	// Highest role of the session; the default is the operator's role.
	Role string `json:"role,omitempty" enum:"reader,operator,admin"`

	Ticket  string    `json:"ticket,omitempty"` // secret for the URL /enter/TICKET
	Expires time.Time `json:"expires,omitzero"` // expiry of the ticket
	// SHA-256 of the certificate that the controller presents to browsers.
	Certificate images.Digest `json:"certificate,omitempty"`
	Name        string        `json:"name,omitempty"`   // DNS name of the installed console certificate, if any
	Device      bool          `json:"device,omitempty"` // keep the browser signed in for 90 days

	VirtualIP string `json:"floating,omitempty"` // virtual IP of the active controller, if any
}

// Session is a browser's authorization to act as an operator in the console.
type Session struct {
	Schema int           `json:"schema"` // format version, always 1
	Key    images.Digest `json:"key"`    // fingerprint of the operator's key
	// Highest role of the session; if it is absent, the operator's role applies.
	Role    string    `json:"role,omitempty" enum:"reader,operator,admin,vm-operator"`
	Source  string    `json:"source"`          // IP address of the browser
	Agent   string    `json:"agent,omitempty"` // User-Agent of the browser
	Begun   time.Time `json:"begun"`           // time of the last sign-in with a link
	Expires time.Time `json:"expires"`         // expiry of the session

	Operator string `json:"operator,omitempty"` // name of the operator; computed on read
	// End of the operator's access, if it has one; computed on read.
	Until time.Time `json:"until,omitzero"`

	ID     string    `json:"id,omitempty"`     // ID of the session; computed on read
	Device bool      `json:"device,omitempty"` // the browser stays signed in for 90 days
	Used   time.Time `json:"used,omitzero"`    // time of last use, accurate to an hour
	// Proof that lets the session move to another address; never in a response.
	Home string `json:"home,omitempty"`
}

// clockSkew is how far the clocks of two controllers may differ without invalidating sessions.
const clockSkew = 5 * time.Minute

// ValidAt reports whether the session has started and not expired. One that starts in the future was dated by a wrong
// clock, and could last for years.
func (s *Session) ValidAt(now time.Time) bool {
	return now.Before(s.Expires) && !s.Begun.After(now.Add(clockSkew))
}

// Fresh reports whether the sign-in is recent enough for irreversible actions. A lost phone or an unattended browser
// must not be able to perform them.
func (s *Session) Fresh(now time.Time) bool { return now.Before(s.Begun.Add(SessionLifetime)) }

// MaxExpiry returns the time beyond which the session cannot be extended. A device must enroll again instead.
func (s *Session) MaxExpiry() time.Time {
	if s.Device {
		return s.Expires
	}
	return s.Limit(s.Begun.Add(maxSessionLifetime))
}

// Limit returns an expiry, or the end of the operator's access if that is earlier.
func (s *Session) Limit(expiry time.Time) time.Time {
	if !s.Until.IsZero() && s.Until.Before(expiry) {
		return s.Until
	}
	return expiry
}

// Browser returns the names of the browser and the device, according to the User-Agent header.
func (s *Session) Browser() string {
	named := func(names ...string) string { // pairs of a substring and its display name
		for i := 0; i+1 < len(names); i += 2 {
			if strings.Contains(s.Agent, names[i]) {
				return names[i+1]
			}
		}
		return ""
	}
	browser := named("Edg", "Edge", "OPR/", "Opera", "SamsungBrowser", "Samsung Internet", "Firefox/", "Firefox",
		"FxiOS", "Firefox", "CriOS", "Chrome", "Chrome/", "Chrome", "Safari/", "Safari")
	device := named("iPhone", "iPhone", "iPad", "iPad", "Android", "Android", "Windows", "Windows", "Macintosh", "Mac",
		"CrOS", "Chromebook", "Linux", "Linux")
	switch {
	case browser == "" && device == "":
		return "unknown browser"
	case browser == "":
		return "browser on " + device
	case device == "":
		return browser
	}
	return browser + " on " + device
}
