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
	Webhook      = "webhook"      // gets each message as JSON
	Heartbeat    = "heartbeat"    // is only asked, again and again, and misses it when the site is dead
	Mail         = "mail"         // a relay that sends letters on
	Alertmanager = "alertmanager" // of Prometheus, by version 2 of its interface
	SNMP         = "snmp"         // version 2c
	Slack        = "slack"        // a channel of a chat, by its incoming webhook
	Ntfy         = "ntfy"         // a topic of ntfy, which rings telephones
)

// ReceiverTypes are all types, and the schemes that their URLs may have.
func ReceiverTypes() map[string][]string {
	web := []string{"https", "http"}
	return map[string][]string{
		Webhook: web, Heartbeat: web, Alertmanager: web, Slack: web, Ntfy: web, Mail: {"smtp", "smtps"}, SNMP: {"snmp"},
	}
}

// Receiver is somebody outside the site who is told of alarms.
type Receiver struct {
	Schema int    `json:"schema"` // 1
	Name   string `json:"name"`
	Type   string `json:"type"`

	// Where messages go: https://HOST[:PORT]/PATH, smtp://HOST[:PORT] or snmp://HOST[:PORT]. The site does not show it,
	// since services put keys into it, and keeps the one that it has when it is left out. Address is what everybody may
	// see of it.
	URL     string `json:"url,omitempty"`
	Address string `json:"address,omitempty"`
	// Signs the messages of a webhook. For others it is the password of User, the token, or the community. The site
	// does not show it, and keeps it while URL is left out.
	Secret    string   `json:"secret,omitempty"`
	Authority string   `json:"authority,omitempty"` // trusted to certify the receiver, besides public authorities; PEM
	Severity  Severity `json:"severity,omitempty"`  // the least that it is told of; empty: all
	Heartbeat bool     `json:"heartbeat,omitempty"` // it also gets a message every 5 minutes, whatever happens
	User      string   `json:"user,omitempty"`      // as whom to sign in there
	To        []string `json:"to,omitempty"`        // addresses of letters
	From      string   `json:"from,omitempty"`      // sender of letters; empty: the first of To
	Trap      bool     `json:"trap,omitempty"`      // SNMP traps, which nobody acknowledges, in place of informs
	// how long an alarm of a severity is active before it is sent: a duration such as 30s, or "daily" for the daily
	// summary only. Those that are left out have their defaults.
	Delays map[Severity]string `json:"delays,omitempty"`

	Added     time.Time `json:"added,omitzero"`
	By        string    `json:"by,omitempty"`       // who added it
	Delivered time.Time `json:"delivered,omitzero"` // when it took the last message
	Waits     time.Time `json:"waits,omitzero"`     // since when a message waits for it
	Problem   string    `json:"problem,omitempty"`  // why it did not take the last message
}

var receiverName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

const (
	longestSecret = 1000 // bytes
	mostAddresses = 20
)

// Validate checks a receiver with its URL.
func (r *Receiver) Validate() error {
	if !receiverName.MatchString(r.Name) {
		return fmt.Errorf("cannot add receiver %q: want a name of small letters, digits, and - inside", r.Name)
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
	u, err := url.Parse(r.URL) // its error may show a key
	isPlace := err == nil && slices.Contains(schemes, u.Scheme) && u.Hostname() != "" && u.User == nil &&
		u.Fragment == ""
	hasPath := isPlace && strings.Trim(u.Path, "/")+u.RawQuery != ""
	isWeb := schemes[0] == "https"
	proves := r.Secret != "" && r.Type != Webhook && r.Type != SNMP
	switch {
	case !isPlace && isWeb:
		return errors.New("want its URL: https://HOST[:PORT]/PATH, without a user")
	case !isPlace || hasPath && !isWeb:
		return fmt.Errorf("want its URL: %s://HOST[:PORT]", schemes[0])
	case r.Severity != "" && r.Severity.Rank() == 0:
		return fmt.Errorf("%q is not a severity; want warning, minor, major or critical", r.Severity)
	case r.Authority != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(r.Authority)):
		return errors.New("its authority holds no PEM certificate")
	case len(r.Secret) > longestSecret || strings.ContainsFunc(r.Secret+r.User, func(c rune) bool { return c < ' ' }):
		return fmt.Errorf("want a secret of one line, of at most %d bytes", longestSecret)
	case r.Secret != "" && (r.Type == Heartbeat || r.Type == Slack):
		return errors.New("it takes no secret beside its URL")
	case proves && u.Scheme == "http":
		return errors.New("its secret would be readable on the way; want a URL with https")
	case r.User != "" && !slices.Contains([]string{Mail, Alertmanager, Ntfy}, r.Type):
		return errors.New("nobody signs in there; leave out the user")
	case r.Type == Mail && (r.User == "") != (r.Secret == ""):
		return errors.New("want both a user and a password, or neither")
	}
	return cmp.Or(r.validateDelays(), r.validateLetters())
}

const (
	daily        = "daily"
	longestDelay = 24 * time.Hour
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
		case text != daily && (err != nil || d < 0 || d > longestDelay):
			return fmt.Errorf("the delay %q of %s is invalid; want a duration from 0s to 24h, or daily", text, severity)
		}
	}
	return nil
}

// Delay returns how long an alarm is active before it is sent to the receiver; false: it is only in the daily summary.
func (r *Receiver) Delay(s Severity) (d time.Duration, single bool) {
	if d, err := time.ParseDuration(r.Delays[s]); err == nil || r.Delays[s] == daily {
		return d, err == nil
	}
	switch {
	case s == Critical:
		return 10 * time.Second, true
	case s == Major:
		return time.Minute, true
	case s == Minor, s == Warning && r.Type == SNMP: // a network manager has no use for a summary
		return 10 * time.Minute, true
	}
	return 0, false
}

// CheckHeartbeat refuses heartbeats for the types that people read. Earlier releases stored such receivers, so it is
// not part of Validate.
func (r *Receiver) CheckHeartbeat() error {
	if r.Heartbeat && slices.Contains([]string{Mail, Slack, Ntfy}, r.Type) {
		return fmt.Errorf("%s does not notice missing heartbeats; leave out --heartbeat, and add a receiver of type "+
			"heartbeat", r.Type)
	}
	return nil
}

func (r *Receiver) validateLetters() error {
	if r.Type != Mail {
		if len(r.To) > 0 || r.From != "" {
			return errors.New("only receivers of type mail have addresses")
		}
		return nil
	}
	if len(r.To) == 0 || len(r.To) > mostAddresses {
		return fmt.Errorf("want one to %d addresses to write to", mostAddresses)
	}
	for _, address := range append([]string{cmp.Or(r.From, r.To[0])}, r.To...) {
		if parsed, err := mail.ParseAddress(address); err != nil || parsed.Address != address {
			return fmt.Errorf("%q is not an address; want NAME@DOMAIN", address)
		}
	}
	return nil
}

// Public returns the receiver without what only the site may know.
func (r *Receiver) Public() *Receiver {
	out := *r
	if u, err := url.Parse(r.URL); err == nil {
		out.Address = u.Scheme + "://" + u.Host
	}
	out.URL, out.Secret = "", ""
	return &out
}

// Notification is a message to a receiver. One that gets it twice knows it by its id.
type Notification struct {
	ID     string        `json:"id"`
	Site   string        `json:"site"`
	Time   time.Time     `json:"time"`
	Change string        `json:"change"`           // raised, worse, cleared, reminder, summary, heartbeat, test
	Alarm  *AlarmNotice  `json:"alarm,omitempty"`  // the most severe that it is about
	Others []AlarmNotice `json:"others,omitempty"` // the next ones, at most 19
	More   int           `json:"more"`             // how many alarms it is about, beside Alarm
}

// AlarmNotice is an alarm as messages tell of it.
type AlarmNotice struct {
	ID       string    `json:"id"`
	Kind     string    `json:"kind"`
	Severity Severity  `json:"severity"`
	Entity   string    `json:"entity"`
	Name     string    `json:"name,omitempty"` // of the host, or what else the entity names
	Title    string    `json:"title"`
	Text     string    `json:"text"`
	Remedy   string    `json:"remedy,omitempty"`
	Next     string    `json:"next,omitempty"` // the command that helps
	Raised   time.Time `json:"raised"`
	Cleared  time.Time `json:"cleared,omitzero"`
}

// ReceiverStatus says how many would learn that something is wrong.
type ReceiverStatus struct {
	Messages   int `json:"messages"`   // receivers of alarms
	Heartbeats int `json:"heartbeats"` // receivers that notice when the site is silent
}
