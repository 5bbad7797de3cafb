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

// NoticeSocket is where programs on a host send notices.
const NoticeSocket = "/run/roost/alarm"

// Notice is what a program on a host says to the daemon there: that something is wrong, or is well again, or happened;
// or a question.
//
// It is written as lines of KEY=VALUE, as sd_notify has them, and ends with an empty line or the end of the stream. A
// value goes to the end of its line and is not quoted:
//
//	RAISE=backup-failed
//	SEVERITY=major
//	TEXT=the backup of last night ended with status 3
//
// The answer to each notice is a line: OK, or ERROR= and what is wrong with it. That to LIST has the alarms before it,
// as the notices that raise them.
type Notice struct {
	Verb string `json:"-"` // Raise, Clear, Log or Ask
	// of the alarm that is raised or cleared, unique within its program: letters, digits and -._:@/
	Name string `json:"name"`
	// whose alarm it is; empty: that of the service that the caller is, or else its user. Only root may name any other
	// one
	Program  string   `json:"program,omitempty"`
	Severity Severity `json:"severity,omitempty"` // empty: major for an alarm, none for a message
	Title    string   `json:"title,omitempty"`    // empty: the same for all alarms of programs
	Text     string   `json:"text"`               // what is wrong or happened; one sentence
	Remedy   string   `json:"remedy,omitempty"`   // what to do about it; one sentence
	// ends an alarm that is not raised again within this time; zero: it stands until it is cleared
	Expires time.Duration `json:"-"`
	Since   time.Time     `json:"since,omitzero"` // in answers
}

// Verbs of a notice.
const (
	Raise = "RAISE"
	Clear = "CLEAR"
	Log   = "LOG"
	Ask   = "LIST"
)

// Everything is the name in a question for all that is wrong on the host, not just what its program raised.
const Everything = "all"

const (
	longestNotice = 8 << 10 // bytes
	longestName   = 100
	longestWords  = 500
	longestExpiry = 366 * 24 * time.Hour
)

var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:@/-]*$`)

// ReadNotice reads the next notice. After an error of kind [Invalid] the one behind it can be read.
func ReadNotice(r *bufio.Reader) (*Notice, error) {
	n, size, seen := &Notice{}, 0, map[string]bool{}
	var wrong error
	for {
		line, length, err := readLine(r)
		if err != nil && (!errors.Is(err, io.EOF) || size+length == 0) {
			return nil, err
		}
		key, value, isPair := strings.Cut(line, "=")
		switch size += length; {
		case wrong != nil:
		case size > longestNotice:
			wrong = Invalid.Errorf("cannot read notice: it has more than %d bytes", longestNotice)
		case line == "":
		case !isPair:
			wrong = Invalid.Errorf("cannot read notice: %q is not KEY=VALUE", Legible(line, 40))
		case seen[key]:
			wrong = Invalid.Errorf("cannot read notice: %s is there twice", key)
		default:
			seen[key] = true
			if err := n.set(key, value); err != nil {
				wrong = Invalid.Errorf("cannot read notice: %s", err)
			}
		}
		if line != "" && err == nil {
			continue
		}
		if len(seen) == 0 && wrong == nil { // empty lines between notices
			if err != nil {
				return nil, err
			}
			size = 0
			continue
		}
		if wrong == nil {
			wrong = n.Validate()
		}
		return n, wrong
	}
}

// readLine reads a line without its end, and returns how long it was. Of one that no notice can have, it returns the
// beginning.
func readLine(r *bufio.Reader) (line string, length int, err error) {
	var b []byte
	for {
		part, err := r.ReadSlice('\n')
		if length += len(part); len(b) <= longestNotice {
			b = append(b, part...)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return strings.TrimRight(string(b), "\r\n"), length, err
		}
	}
}

func (n *Notice) set(key, value string) (err error) {
	switch key {
	case Raise, Clear, Log, Ask:
		if n.Verb != "" {
			return errors.New("it has " + n.Verb + " and " + key)
		}
		if n.Verb = key; key == Log {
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
		if n.Expires, err = time.ParseDuration(value); err != nil {
			err = errors.New("EXPIRES wants a time with its unit, such as 24h")
		}
	case "SINCE":
		n.Since, err = time.Parse(time.RFC3339, value)
		if n.Since = n.Since.UTC().Truncate(time.Second); err != nil {
			err = errors.New("SINCE wants a time such as 2026-12-20T03:00:00Z")
		}
	default:
		err = errors.New("the key " + Legible(key, 40) +
			" is unknown; there are RAISE, CLEAR, LOG, LIST, PROGRAM, SEVERITY, " +
			"TITLE, TEXT, REMEDY and EXPIRES")
	}
	return err
}

// Validate checks a notice, gives it the severity that it leaves out, and makes its texts printable and short enough to
// be kept.
func (n *Notice) Validate() error {
	isName := func(s string) bool { return len(s) <= longestName && namePattern.MatchString(s) }
	if (n.Verb == Raise || n.Verb == "") && n.Severity == "" {
		n.Severity = Major
	}
	n.Title, n.Text, n.Remedy = Legible(n.Title, longestName), Legible(n.Text, longestWords), Legible(n.Remedy,
		longestWords)
	switch {
	case n.Verb == "":
		return Invalid.Errorf("cannot read notice: it has none of RAISE, CLEAR, LOG and LIST")
	case (n.Verb == Raise || n.Verb == Clear) && !isName(n.Name):
		return Invalid.Errorf(
			"cannot use alarm name %q: want at most %d letters, digits and -._:@/, such as backup-failed", Legible(n.Name, 40), longestName,
		)
	case n.Verb == Ask && n.Name != "" && n.Name != Everything:
		return Invalid.Errorf("cannot list %q: want nothing, or all", Legible(n.Name, 40))
	case n.Program != "" && (!isName(n.Program) || strings.Contains(n.Program, "/")):
		return Invalid.Errorf("cannot use program name %q: want at most %d letters, digits and -._:@",
			Legible(n.Program, 40), longestName)
	case n.Severity != "" && n.Severity.Rank() == 0:
		return Invalid.Errorf("cannot use severity %q: want warning, minor, major or critical",
			Legible(string(n.Severity), 40))
	case (n.Verb == Raise || n.Verb == Log) && n.Text == "":
		return Invalid.Errorf("cannot take notice: it has no text that says what is wrong or happened")
	case n.Expires < 0 || n.Expires > longestExpiry:
		return Invalid.Errorf("cannot use expiry %s: want at most a year", n.Expires)
	}
	return nil
}

// Encode returns a notice as it is sent.
func (n *Notice) Encode() []byte {
	var b bytes.Buffer
	put := func(key, value string) {
		if value != "" {
			b.WriteString(key + "=" + Legible(value, longestNotice/4) + "\n")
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

// Legible returns text in valid UTF-8, without control characters, of at most so many bytes.
func Legible(text string, most int) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	if len(text) <= most {
		return text
	}
	most -= len("…")
	for !utf8.RuneStart(text[most]) {
		most--
	}
	return text[:most] + "…"
}
