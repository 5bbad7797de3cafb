package notify

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"roost/appliance/api"
)

// letter is what a relay took, and for whom.
type letter struct {
	from string
	to   []string
	text string
}

// relay is a mail relay on the loopback. It lets user ann with hunter2 in, and, if it is open, everybody.
type relay struct {
	at, authority string
	open          bool
	took          chan letter
	knows         atomic.Bool // @greylisted.example; until then it has letters to there sent again
	hangsUp       atomic.Bool // after it has accepted an email
}

// newRelay starts a relay that speaks TLS from the start, by STARTTLS, or not at all.
func newRelay(t *testing.T, security string, open bool) *relay {
	t.Helper()
	certified := httptest.NewTLSServer(http.NotFoundHandler())
	certified.Close()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certified.Certificate().Raw})
	conf := &tls.Config{Certificates: certified.TLS.Certificates}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{at: listener.Addr().String(), authority: string(authority), open: open, took: make(chan letter, 10)}
	server := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
		if c.Hostname() == "localhost" { // as the relay of Google Workspace does
			return nil, &smtp.SMTPError{Code: 421, Message: "Try again later, closing connection"}
		}
		return &session{relay: r, conn: c, known: r.open}, nil
	}))
	server.Domain = "relay.example"
	server.ErrorLog = log.New(io.Discard, "", 0)
	switch security {
	case "TLS":
		listener = tls.NewListener(listener, conf)
	case "STARTTLS":
		server.TLSConfig = conf
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	t.Cleanup(func() {
		server.Close()
		if err := <-ended; err != nil && !errors.Is(err, smtp.ErrServerClosed) {
			t.Error(err)
		}
	})
	return r
}

// session is one connection to a relay.
type session struct {
	relay  *relay
	conn   *smtp.Conn
	known  bool
	letter letter
}

// AuthMechanisms offers one that cannot succeed, as relays with saslauthd do.
func (s *session) AuthMechanisms() []string { return []string{"CRAM-MD5", sasl.Plain} }

func (s *session) Auth(mechanism string) (sasl.Server, error) {
	if mechanism != sasl.Plain {
		return nil, smtp.ErrAuthFailed
	}
	return sasl.NewPlainServer(func(_, user, password string) error {
		s.known = user == "ann" && password == "hunter2"
		if !s.known {
			return smtp.ErrAuthFailed
		}
		return nil
	}), nil
}

func (s *session) Mail(from string, _ *smtp.MailOptions) error {
	if !s.known {
		return smtp.ErrAuthRequired
	}
	s.letter = letter{from: from}
	return nil
}

func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	if strings.HasSuffix(to, "@elsewhere.example") {
		return &smtp.SMTPError{Code: 554, EnhancedCode: smtp.EnhancedCode{5, 7, 1}, Message: "Relay access denied"}
	}
	if strings.HasSuffix(to, "@greylisted.example") && !s.relay.knows.Load() {
		return &smtp.SMTPError{Code: 450, EnhancedCode: smtp.EnhancedCode{4, 2, 0}, Message: "Greylisted"}
	}
	s.letter.to = append(s.letter.to, to)
	return nil
}

func (s *session) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	s.letter.text = string(text)
	if strings.Contains(s.letter.text, "cheap pills") {
		return &smtp.SMTPError{Code: 554, EnhancedCode: smtp.EnhancedCode{5, 7, 1}, Message: "Spam"}
	}
	s.relay.took <- s.letter
	return err
}

// Reset is also called after the reply to the data.
func (s *session) Reset() {
	if s.letter.text != "" && s.relay.hangsUp.Load() {
		s.conn.Conn().Close()
	}
}

func (s *session) Logout() error { return nil }

// hostile is an alarm whose words try to be more than text.
var hostile = api.AlarmNotice{
	Kind: "custom", Severity: api.Critical, Title: "Tür \"Süd\" <b>offen</b>\r\nBcc: eve@example.org",
	Text:   "Größe & Maß\r\n.\r\nMAIL FROM:<eve@example.org>\r\n<!channel> @here *fett* =?utf-8?q?x?=",
	Raised: disk.Raised,
}

// TestMail has a relay judge letters: who may send them how, and that an alarm's words stay words.
func TestMail(t *testing.T) {
	r := newRig(t)
	n := &api.Notification{ID: "0123", Site: "harbour", Time: disk.Raised, Change: raised, Alarm: &hostile}
	office := []string{"office@example.org", "night@example.org"}
	signed := api.Receiver{To: office, User: "ann", Secret: "hunter2"}
	for _, test := range []struct {
		name, security string
		open           bool
		scheme         string
		to             api.Receiver
		want           string // in the error; empty: it arrives
	}{
		{"STARTTLS", "STARTTLS", true, "smtp://", api.Receiver{To: office}, ""},
		{"STARTTLS, credentials", "STARTTLS", false, "smtp://", signed, ""},
		{"TLS", "TLS", true, "smtps://", api.Receiver{To: office}, ""},
		{"TLS, credentials", "TLS", false, "smtps://", signed, ""},
		{
			"a wrong password", "STARTTLS", false, "smtp://", api.Receiver{To: office, User: "ann", Secret: "hunter3"},
			"535",
		},
		{"no credentials", "TLS", false, "smtps://", api.Receiver{To: office}, "authenticate first"},
		{
			"a recipient it refuses", "TLS", true, "smtps://", api.Receiver{To: []string{"a@elsewhere.example"}},
			"access denied",
		},
		{"no encryption", "none", true, "smtp://", api.Receiver{To: office}, "does not support STARTTLS"},
	} {
		t.Run(test.name, func(t *testing.T) {
			relay := newRelay(t, test.security, test.open)
			test.to.Name = "r"
			test.to.Type = api.Mail
			test.to.URL = test.scheme + relay.at
			test.to.Authority = relay.authority
			if err := test.to.Validate(); err != nil {
				t.Fatal(err)
			}
			err := r.messages.send(t.Context(), &test.to, n)
			if test.want != "" {
				says := fmt.Sprint(err)
				if !strings.Contains(says, test.want) || strings.Contains(says, "hunter") || len(relay.took) > 0 {
					t.Errorf("the error is %v, want %q in it; letters: %d", err, test.want, len(relay.took))
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			judgeLetter(t, <-relay.took, n)
		})
	}
	relay := newRelay(t, "TLS", true)
	stranger := &api.Receiver{Type: api.Mail, URL: "smtps://" + relay.at, To: office}
	err := r.messages.send(t.Context(), stranger, n)
	if err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("a relay of an unknown authority: %v", err)
	}
}

// TestMailToSome: an address that the relay refuses keeps no letter from the others, and people see which one it is.
func TestMailToSome(t *testing.T) {
	r := newRig(t)
	relay := newRelay(t, "TLS", true)
	to := api.Receiver{
		Type: api.Mail, URL: "smtps://" + relay.at, Authority: relay.authority,
		To: []string{"a@example.org", "b@elsewhere.example", "c@example.org"},
	}
	r.add("office", to)
	r.wrong(stopped)
	r.after(20*time.Minute, time.Minute)
	var got []string
	for range 2 {
		select {
		case l := <-relay.took:
			got = append(got, l.to...)
		default:
		}
	}
	if !slices.Equal(got, []string{"a@example.org", "c@example.org"}) || len(relay.took) > 0 {
		t.Errorf("%q get letters, and %d more come", got, len(relay.took))
	}
	list, err := r.messages.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	said := list.Items[0].Problem
	if !strings.HasPrefix(said, "it rejects b@elsewhere.example, ") || !strings.Contains(said, "Relay access denied") ||
		list.Items[0].Delivered.IsZero() || !list.Items[0].PendingSince.IsZero() {
		t.Errorf("the receiver is listed as %+v", list.Items[0])
	}
	if got := r.alarms(); !slices.Contains(got, "minor messages-undelivered") {
		t.Errorf("alarms are %q, want one about the address", got)
	}
	if _, err := r.messages.Test(t.Context(), ann, "office"); err == nil ||
		!strings.Contains(err.Error(), "b@elsewhere.example") {
		t.Errorf("a test ends with %v", err)
	}
	to.To = []string{"a@example.org"}
	r.add("office", to)
	r.after(2*time.Minute, time.Minute)
	if got := r.alarms(); !slices.Equal(got, []string{"critical ceph-stopped"}) {
		t.Errorf("the address is corrected, and alarms are %q", got)
	}
}

// TestMailPutOff: an address for which the relay wants another attempt gets the letter then, and no alarm comes of it.
func TestMailPutOff(t *testing.T) {
	r := newRig(t)
	relay := newRelay(t, "TLS", true)
	r.add("office", api.Receiver{
		Type: api.Mail, URL: "smtps://" + relay.at, Authority: relay.authority,
		To: []string{"a@example.org", "b@greylisted.example"},
	})
	got := func() (to []string) {
		for len(relay.took) > 0 {
			to = append(to, (<-relay.took).to...)
		}
		return to
	}
	r.wrong(stopped)
	r.after(5*time.Minute, 30*time.Second)
	if to := got(); !slices.Equal(to, []string{"a@example.org"}) {
		t.Errorf("at first %q get letters", to)
	}
	relay.knows.Store(true)
	r.after(20*time.Minute, 30*time.Second)
	if to := got(); !slices.Equal(to, []string{"b@greylisted.example"}) {
		t.Errorf("later %q get letters", to)
	}
	if got := r.alarms(); !slices.Equal(got, []string{"critical ceph-stopped"}) {
		t.Errorf("alarms are %q", got)
	}
}

// TestMailGetsThrough: a relay that hangs up after each email gets each once, and its content filter blocks no alarm.
func TestMailGetsThrough(t *testing.T) {
	for _, to := range [][]string{{"a@example.org"}, {"a@example.org", "b@elsewhere.example", "c@example.org"}} {
		r := newRig(t)
		relay := newRelay(t, "TLS", true)
		relay.hangsUp.Store(true)
		r.add("office", api.Receiver{Type: api.Mail, URL: "smtps://" + relay.at, Authority: relay.authority, To: to})
		spam := second
		spam.Text = "cheap pills"
		for _, step := range []struct {
			wrong []api.Condition
			want  string
		}{{[]api.Condition{stopped}, stopped.Text}, {[]api.Condition{stopped, spam}, "rejected the text"}} {
			r.wrong(step.wrong...)
			r.after(3*time.Minute, 30*time.Second)
			if n := len(relay.took); n != (len(to)+1)/2 {
				t.Fatalf("%q get %d emails with %q", to, n, step.want)
			}
			for len(relay.took) > 0 {
				if text := (<-relay.took).text; !strings.Contains(text, step.want) {
					t.Errorf("want %q in %s", step.want, text)
				}
			}
		}
	}
}

func judgeLetter(t *testing.T, l letter, n *api.Notification) {
	t.Helper()
	if l.from != "office@example.org" || !slices.Equal(l.to, []string{"office@example.org", "night@example.org"}) {
		t.Errorf("the letter is from %s to %q", l.from, l.to)
	}
	got, err := mail.ReadMessage(strings.NewReader(l.text))
	if err != nil {
		t.Fatal(err)
	}
	title, err := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Subject"))
	if err != nil || title != subject(n) {
		t.Errorf("%v: the subject is %q, want %q", err, title, subject(n))
	}
	text, err := io.ReadAll(quotedprintable.NewReader(got.Body))
	lines := strings.NewReplacer("\r\n", "\n")
	if err != nil || lines.Replace(string(text)) != lines.Replace(body(n)) {
		t.Errorf("%v: the body is\n%q, want\n%q", err, text, body(n))
	}
	if id := got.Header.Get("Message-ID"); id != "<0123@harbour.roost.internal>" || got.Header.Get("Bcc") != "" {
		t.Errorf("the message's id is %s, its header %q", id, got.Header)
	}
}
