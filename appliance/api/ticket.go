package api

import (
	"strings"
	"time"

	"roost/images"
)

// Lifetimes of sessions.
const (
	LifeSession = 12 * time.Hour // and as long again each time that somebody stays signed in
	LifeDevice  = 90 * 24 * time.Hour
	mostSession = 7 * 24 * time.Hour // with all that it was prolonged
)

// Ticket lets a browser sign in to the console once. It is the body of POST /v1/operator/ticket, of which Role and
// Device are read, and the answer to it.
type Ticket struct {
	Role string `json:"role,omitempty"` // the most that the session may do; empty: all that the operator may

	Ticket  string    `json:"ticket,omitempty"` // part of the address /enter/TICKET
	Expires time.Time `json:"expires,omitzero"`
	// SHA-256 of the certificate that the controller shows to browsers
	Certificate images.Digest `json:"certificate,omitempty"`
	Name        string        `json:"name,omitempty"`   // DNS name at which browsers know the certificate; empty: none
	Device      bool          `json:"device,omitempty"` // the browser stays signed in for [LifeDevice]

	Floating string `json:"floating,omitempty"` // IP address that follows the active controller; empty: none
}

// Session is what a browser may do in the name of an operator.
type Session struct {
	Schema  int           `json:"schema"`          // 1
	Key     images.Digest `json:"key"`             // fingerprint of the operator's
	Role    string        `json:"role,omitempty"`  // the most that it allows; empty: all that the operator may
	Source  string        `json:"source"`          // address that it is used from
	Agent   string        `json:"agent,omitempty"` // browser, as it calls itself
	Begun   time.Time     `json:"begun"`           // with the last link that this browser was given
	Expires time.Time     `json:"expires"`

	Operator string `json:"operator,omitempty"` // name, which the site's record has; set when the session is read

	ID     string    `json:"id,omitempty"`     // names it in the API; set when the session is read
	Device bool      `json:"device,omitempty"` // the browser is enrolled for [LifeDevice]
	Used   time.Time `json:"used,omitzero"`    // the last time, to the hour
	Home   string    `json:"home,omitempty"`   // what lets it go on from another address; never in an answer of the API
}

// clockSkew is by how much the clocks of two controllers may differ without ending sessions.
const clockSkew = 5 * time.Minute

// ValidAt reports whether the session has begun and not expired. One that begins in the future was dated by a wrong
// clock, and could last for years.
func (s *Session) ValidAt(now time.Time) bool {
	return now.Before(s.Expires) && !s.Begun.After(now.Add(clockSkew))
}

// Fresh reports whether the session began lately enough for what cannot be undone. Who finds a phone, or a browser that
// somebody left open, must not do that with it.
func (s *Session) Fresh(now time.Time) bool { return now.Before(s.Begun.Add(LifeSession)) }

// Longest is the end beyond which the session cannot be prolonged. A device is enrolled anew instead.
func (s *Session) Longest() time.Time {
	if s.Device {
		return s.Expires
	}
	return s.Begun.Add(mostSession)
}

// Browser returns what people call the browser and the device, as far as the browser says so truly.
func (s *Session) Browser() string {
	named := func(names ...string) string { // pairs of what stands in the text, and what it means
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
