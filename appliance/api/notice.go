package api

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// NoticeSocket is the socket to which programs on a host send notices.
const NoticeSocket = "/run/roost/alarm"

// Notice is a message from a program to the daemon on its host. It raises, clears or lists alarms, or logs an event.
//
// It consists of KEY=VALUE lines, as in sd_notify, and ends with an empty line or the end of the stream. A value
// extends to the end of its line and is not quoted:
//
//	RAISE=backup-failed
//	SEVERITY=major
//	TEXT=last night's backup exited with status 3
//
// The response to each notice is one line: OK, or ERROR= and the reason. The response to LIST is preceded by the
// alarms, encoded as the notices that would raise them.
type Notice struct {
	Verb string `json:"-"` // Raise, Clear, Log or ListAlarms
	// Name identifies the alarm within its program: letters, digits and -._:@/
	Name string `json:"name"`
	// Program owns the alarm. The default is the caller's service, or else its user. Only root may name another
	// program.
	Program  string   `json:"program,omitempty"`
	Severity Severity `json:"severity,omitempty"` // default: major for an alarm, none for an event
	Title    string   `json:"title,omitempty"`    // default: a generic title for all alarms of programs
	Text     string   `json:"text"`               // one sentence that describes the fault or event
	Remedy   string   `json:"remedy,omitempty"`   // one sentence on how to fix it
	// Expires clears an alarm that is not raised again within this time. If it is zero, the alarm never expires.
	Expires time.Duration `json:"-"`
	Since   time.Time     `json:"since,omitzero"` // set in responses
}

// Verbs of a notice.
const (
	Raise      = "RAISE"
	Clear      = "CLEAR"
	Log        = "LOG"
	ListAlarms = "LIST"
)

// AllAlarms is the name that makes LIST return all alarms of the host, not only those of the program.
const AllAlarms = "all"

const (
	maxNotice = 8 << 10 // bytes
	maxName   = 100
	maxText   = 500
	maxExpiry = 366 * 24 * time.Hour
)

var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:@/-]*$`)

// ReadNotice reads the next notice. After an error of kind [Invalid], the following notice can still be read.
func ReadNotice(r *bufio.Reader) (*Notice, error) {
	n := &Notice{}
	size := 0
	seen := map[string]bool{}
	var invalid error
	for {
		line, length, err := readLine(r)
		if err != nil && (!errors.Is(err, io.EOF) || size+length == 0) {
			return nil, err
		}
		key, value, isPair := strings.Cut(line, "=")
		size += length
		switch {
		case invalid != nil:
		case size > maxNotice:
			invalid = Invalid.Errorf("cannot read notice: it has more than %d bytes", maxNotice)
		case line == "":
		case !isPair:
			invalid = Invalid.Errorf("cannot read notice: %q is not KEY=VALUE", Sanitize(line, 40))
		case seen[key]:
			invalid = Invalid.Errorf("cannot read notice: %s appears twice", key)
		default:
			seen[key] = true
			if err := n.set(key, value); err != nil {
				invalid = Invalid.Errorf("cannot read notice: %s", err)
			}
		}
		if line != "" && err == nil {
			continue
		}
		if len(seen) == 0 && invalid == nil { // empty lines between notices
			if err != nil {
				return nil, err
			}
			size = 0
			continue
		}
		if invalid == nil {
			invalid = n.Validate()
		}
		return n, invalid
	}
}

// readLine returns a line without its terminator, and its length in the stream. It truncates a line that is too long
// for any notice.
func readLine(r *bufio.Reader) (line string, length int, err error) {
	var b []byte
	for {
		part, err := r.ReadSlice('\n')
		length += len(part)
		if len(b) <= maxNotice {
			b = append(b, part...)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return strings.TrimRight(string(b), "\r\n"), length, err
		}
	}
}

func (n *Notice) set(key, value string) (err error) {
	switch key {
	case Raise, Clear, Log, ListAlarms:
		if n.Verb != "" {
			return errors.New("it has " + n.Verb + " and " + key)
		}
		n.Verb = key
		if key == Log {
			n.Text = value
		} else {
			n.Name = value
		}
	case "PROGRAM":
		n.Program = value
	case "SEVERITY":
		n.Severity = Severity(value)
	case "TITLE":
		n.Title = value
	case "TEXT":
		n.Text = value
	case "REMEDY":
		n.Remedy = value
	case "EXPIRES":
		n.Expires, err = time.ParseDuration(value)
		if err != nil {
			err = errors.New("EXPIRES wants a time with its unit, such as 24h")
		}
	case "SINCE":
		n.Since, err = time.Parse(time.RFC3339, value)
		n.Since = n.Since.UTC().Truncate(time.Second)
		if err != nil {
			err = errors.New("SINCE wants a time such as 2026-12-20T03:00:00Z")
		}
	default:
		err = errors.New("the key " + Sanitize(key, 40) +
			" is unknown; valid keys are RAISE, CLEAR, LOG, LIST, PROGRAM, SEVERITY, " +
			"TITLE, TEXT, REMEDY and EXPIRES")
	}
	return err
}

// Validate checks a notice, sets the default severity, and sanitizes and truncates its texts.
func (n *Notice) Validate() error {
	isName := func(s string) bool { return len(s) <= maxName && namePattern.MatchString(s) }
	if (n.Verb == Raise || n.Verb == "") && n.Severity == "" {
		n.Severity = Major
	}
	n.Title = Sanitize(n.Title, maxName)
	n.Text = Sanitize(n.Text, maxText)
	n.Remedy = Sanitize(n.Remedy, maxText)
	switch {
	case n.Verb == "":
		return Invalid.Errorf("cannot read notice: it has none of RAISE, CLEAR, LOG and LIST")
	case (n.Verb == Raise || n.Verb == Clear) && !isName(n.Name):
		return Invalid.Errorf("cannot use alarm name %q: want at most %d letters, digits and -._:@/, such as "+
			"backup-failed", Sanitize(n.Name, 40), maxName)
	case n.Verb == ListAlarms && n.Name != "" && n.Name != AllAlarms:
		return Invalid.Errorf("cannot list %q: want nothing, or all", Sanitize(n.Name, 40))
	case n.Program != "" && (!isName(n.Program) || strings.Contains(n.Program, "/")):
		return Invalid.Errorf("cannot use program name %q: want at most %d letters, digits and -._:@",
			Sanitize(n.Program, 40), maxName)
	case n.Severity != "" && n.Severity.Rank() == 0:
		return Invalid.Errorf("cannot use severity %q: want warning, minor, major or critical",
			Sanitize(string(n.Severity), 40))
	case n.Verb == Raise && n.Text == "":
		return Invalid.Errorf("cannot raise alarm %s: it has no text that describes the fault", n.Name)
	case n.Verb == Log && n.Text == "":
		return Invalid.Errorf("cannot log event: it has no text")
	case n.Expires < 0 || n.Expires > maxExpiry:
		return Invalid.Errorf("cannot use expiry %s: want at most a year", n.Expires)
	}
	return nil
}

// Encode returns the wire format of a notice.
func (n *Notice) Encode() []byte {
	var b bytes.Buffer
	put := func(key, value string) {
		if value != "" {
			b.WriteString(key + "=" + Sanitize(value, maxNotice/4) + "\n")
		}
	}
	if n.Verb == Log {
		put(Log, n.Text)
	} else {
		b.WriteString(n.Verb + "=" + n.Name + "\n")
		put("TEXT", n.Text)
	}
	put("PROGRAM", n.Program)
	put("SEVERITY", string(n.Severity))
	put("TITLE", n.Title)
	put("REMEDY", n.Remedy)
	if n.Expires != 0 {
		put("EXPIRES", n.Expires.String())
	}
	if !n.Since.IsZero() {
		put("SINCE", n.Since.UTC().Format(time.RFC3339))
	}
	b.WriteByte('\n')
	return b.Bytes()
}

// Sanitize returns text as valid UTF-8 without control characters, truncated to limit bytes.
func Sanitize(text string, limit int) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	if len(text) <= limit {
		return text
	}
	limit -= len("…")
	for !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit] + "…"
}
