package api

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Types of receiver.
const (
	Webhook      = "webhook"      // receives each notification as JSON
	Heartbeat    = "heartbeat"    // a dead man's switch that is only pinged
	Mail         = "mail"         // an SMTP relay
	Alertmanager = "alertmanager" // Prometheus Alertmanager, API version 2
	SNMP         = "snmp"         // version 2c
	Slack        = "slack"        // an incoming webhook of a chat channel
	Ntfy         = "ntfy"         // an ntfy topic, for push notifications
)

// ReceiverTypes returns all types with their allowed URL schemes.
func ReceiverTypes() map[string][]string {
	web := []string{"https", "http"}
	return map[string][]string{
		Webhook: web, Heartbeat: web, Alertmanager: web, Slack: web, Ntfy: web, Mail: {"smtp", "smtps"}, SNMP: {"snmp"},
	}
}

// Receiver is an external endpoint that is notified of alarms.
type Receiver struct {
	Schema int    `json:"schema"` // format version, always 1
	Name   string `json:"name"`   // name of the receiver
	// Protocol of the receiver.
	Type string `json:"type" enum:"webhook,heartbeat,mail,alertmanager,snmp,slack,ntfy"`

	// Destination: https://HOST[:PORT]/PATH, smtp://HOST[:PORT] or snmp://HOST[:PORT]. It can contain a token, so it
	// is never in a response. If a request omits it, the stored one is kept.
	URL     string `json:"url,omitempty"`
	Address string `json:"address,omitempty"` // scheme and host of the URL
	// Signing key of a webhook; for other types the password, token or SNMP community. It is never in a response. If a
	// request omits it and the URL, the stored one is kept.
	Secret    string   `json:"secret,omitempty"`
	Authority string   `json:"authority,omitempty"` // CA certificate to trust in addition to public CAs, PEM
	Severity  Severity `json:"severity,omitempty"`  // minimum severity to send; the default is all
	Heartbeat bool     `json:"heartbeat,omitempty"` // also send a heartbeat every 5 minutes
	User      string   `json:"user,omitempty"`      // user name for authentication
	To        []string `json:"to,omitempty"`        // email recipients
	From      string   `json:"from,omitempty"`      // email sender; the default is the first recipient
	Trap      bool     `json:"trap,omitempty"`      // send unacknowledged SNMP traps instead of informs
	// How long an alarm is active before it is sent, by severity: a duration such as 30s, or "daily" for the daily
	// summary only. Omitted severities have their defaults.
	Delays map[Severity]string `json:"delays,omitempty"`

	Added        time.Time `json:"added,omitzero"`     // time at which it was added
	By           string    `json:"by,omitempty"`       // operator who added it
	Delivered    time.Time `json:"delivered,omitzero"` // time of the last successful delivery
	PendingSince time.Time `json:"waits,omitzero"`     // time since which a notification is pending
	Problem      string    `json:"problem,omitempty"`  // error of the last delivery, if it failed
}

var receiverName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

const (
	maxSecret     = 1000 // bytes
	maxRecipients = 20
)

// Validate checks a receiver with its URL.
func (r *Receiver) Validate() error {
	if !receiverName.MatchString(r.Name) {
		return fmt.Errorf("cannot add receiver %q: want a name of lowercase letters, digits, and - inside", r.Name)
	}
	if err := r.validate(); err != nil {
		return fmt.Errorf("cannot add receiver %s: %w", r.Name, err)
	}
	return nil
}

func (r *Receiver) validate() error {
	types := ReceiverTypes()
	schemes, known := types[r.Type]
	if !known {
		return fmt.Errorf("%q is not a type of receiver; want one of %s", r.Type,
			strings.Join(slices.Sorted(maps.Keys(types)), ", "))
	}
	u, err := url.Parse(r.URL) // the error may contain a token
	validURL := err == nil && slices.Contains(schemes, u.Scheme) && u.Hostname() != "" && u.User == nil &&
		u.Fragment == ""
	hasPath := validURL && strings.Trim(u.Path, "/")+u.RawQuery != ""
	isWeb := schemes[0] == "https"
	sendsSecret := r.Secret != "" && r.Type != Webhook && r.Type != SNMP
	switch {
	case !validURL && isWeb:
		return errors.New("want its URL: https://HOST[:PORT]/PATH or http://HOST[:PORT]/PATH, without a user")
	case !validURL || hasPath && !isWeb:
		return fmt.Errorf("want its URL: %s://HOST[:PORT]", strings.Join(schemes, "://HOST[:PORT] or "))
	case r.Severity != "" && r.Severity.Rank() == 0:
		return fmt.Errorf("%q is not a severity; want warning, minor, major or critical", r.Severity)
	case r.Authority != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(r.Authority)):
		return errors.New("its authority contains no PEM certificate")
	case len(r.Secret) > maxSecret || strings.ContainsFunc(r.Secret+r.User, func(c rune) bool { return c < ' ' }):
		return fmt.Errorf("want a secret of one line, of at most %d bytes", maxSecret)
	case r.Secret != "" && (r.Type == Heartbeat || r.Type == Slack):
		return errors.New("it takes no secret other than its URL")
	case sendsSecret && u.Scheme == "http":
		return errors.New("its secret would be sent in clear text; want a URL with https")
	case r.User != "" && !slices.Contains([]string{Mail, Alertmanager, Ntfy}, r.Type):
		return errors.New("this type has no user; omit it")
	case r.Type == Mail && (r.User == "") != (r.Secret == ""):
		return errors.New("want both a user and a password, or neither")
	}
	return cmp.Or(r.validateDelays(), r.validateEmail())
}

const (
	daily    = "daily"
	maxDelay = 24 * time.Hour
)

func (r *Receiver) validateDelays() error {
	if len(r.Delays) > 0 && (r.Type == Heartbeat || r.Type == Alertmanager) {
		return fmt.Errorf("receivers of type %s have no delays; leave them out", r.Type)
	}
	for _, severity := range slices.Sorted(maps.Keys(r.Delays)) {
		text := r.Delays[severity]
		d, err := time.ParseDuration(text)
		switch {
		case severity.Rank() == 0:
			return fmt.Errorf("%q is not a severity; want delays for warning, minor, major or critical", severity)
		case text == daily && severity == Critical:
			return errors.New("critical alarms cannot wait for the daily summary; want a duration such as 30s")
		case text != daily && (err != nil || d < 0 || d > maxDelay):
			return fmt.Errorf("the delay %q of %s is invalid; want a duration from 0s to 24h, or daily", text, severity)
		}
	}
	return nil
}

// Delay returns how long an alarm must be active before it is sent to the receiver. If single is false, the alarm
// appears only in the daily summary.
func (r *Receiver) Delay(s Severity) (d time.Duration, single bool) {
	if d, err := time.ParseDuration(r.Delays[s]); err == nil || r.Delays[s] == daily {
		return d, err == nil
	}
	switch {
	case s == Critical:
		return 10 * time.Second, true
	case s == Major:
		return time.Minute, true
	case s == Minor, s == Warning && r.Type == SNMP: // an SNMP manager has no use for a summary
		return 10 * time.Minute, true
	}
	return 0, false
}

// CheckHeartbeat refuses heartbeats for the types that humans read. Earlier releases stored such receivers, so it is
// not part of Validate.
func (r *Receiver) CheckHeartbeat() error {
	if r.Heartbeat && slices.Contains([]string{Mail, Slack, Ntfy}, r.Type) {
		return fmt.Errorf("%s does not notice missing heartbeats; leave out --heartbeat, and add a receiver of type "+
			"heartbeat", r.Type)
	}
	return nil
}

func (r *Receiver) validateEmail() error {
	if r.Type != Mail {
		if len(r.To) > 0 || r.From != "" {
			return errors.New("only receivers of type mail have addresses")
		}
		return nil
	}
	if len(r.To) == 0 || len(r.To) > maxRecipients {
		return fmt.Errorf("want one to %d recipient addresses", maxRecipients)
	}
	for _, address := range append([]string{cmp.Or(r.From, r.To[0])}, r.To...) {
		if parsed, err := mail.ParseAddress(address); err != nil || parsed.Address != address {
			return fmt.Errorf("%q is not an address; want NAME@DOMAIN", address)
		}
	}
	return nil
}

// Public returns a copy of the receiver without its URL and secret.
func (r *Receiver) Public() *Receiver {
	out := *r
	if u, err := url.Parse(r.URL); err == nil {
		out.Address = u.Scheme + "://" + u.Host
	}
	out.URL = ""
	out.Secret = ""
	return &out
}

// Notification is a message to a receiver. It can be delivered twice; the ID identifies duplicates.
type Notification struct {
	ID     string        `json:"id"`
	Site   string        `json:"site"`
	Time   time.Time     `json:"time"`
	Change string        `json:"change"`           // raised, worse, cleared, reminder, summary, heartbeat, test
	Alarm  *AlarmNotice  `json:"alarm,omitempty"`  // most severe alarm
	Others []AlarmNotice `json:"others,omitempty"` // further alarms, at most 19
	More   int           `json:"more"`             // number of alarms besides alarm, including others
}

// AlarmNotice is an alarm as it appears in a notification.
type AlarmNotice struct {
	ID       string    `json:"id"`
	Kind     string    `json:"kind"`
	Severity Severity  `json:"severity"`
	Entity   string    `json:"entity"`
	Name     string    `json:"name,omitempty"` // display name of the host or other entity
	Title    string    `json:"title"`
	Text     string    `json:"text"`
	Remedy   string    `json:"remedy,omitempty"`
	Next     string    `json:"next,omitempty"` // command that helps to diagnose or fix the fault
	Raised   time.Time `json:"raised"`
	Cleared  time.Time `json:"cleared,omitzero"`
}

// ReceiverStatus counts the receivers of a site.
type ReceiverStatus struct {
	Messages   int `json:"messages"`   // number of receivers of alarms
	Heartbeats int `json:"heartbeats"` // number of receivers that monitor heartbeats
}
