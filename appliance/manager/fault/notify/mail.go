package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"

	"roost/appliance/api"
)

// mail submits a notification to a mail relay. A retry has the same Message-ID, so mail clients discard duplicates.
// The error is a [partialError] if only some addresses were accepted.
func (m *Manager) mail(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	relay, err := url.Parse(r.URL)
	if err != nil {
		return errors.New("its URL is malformed")
	}
	conf, err := m.tlsConfig(r)
	if err != nil {
		return err
	}
	conf.ServerName = relay.Hostname()
	dialer := m.guard().Dialer()
	port := 587
	policy := mail.TLSMandatory
	dial := dialer.DialContext
	if relay.Scheme == "smtps" { // the library detects that the connection is already encrypted
		port = 465
		policy = mail.TLSOpportunistic
		dial = (&tls.Dialer{NetDialer: dialer, Config: conf}).DialContext
	}
	if text := relay.Port(); text != "" {
		port, err = strconv.Atoi(text)
		if err != nil {
			return err
		}
	}
	options := []mail.Option{
		mail.WithPort(port), mail.WithTLSPolicy(policy), mail.WithTLSConfig(conf), mail.WithDialContextFunc(dial),
		mail.WithTimeout(sendTimeout), mail.WithHELO(domain(n)),
	}
	if r.User != "" {
		// The connection is always encrypted. Relays often offer other mechanisms that their backend cannot check.
		options = append(options, mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin),
			mail.WithUsername(r.User), mail.WithPassword(r.Secret))
	}
	client, err := mail.NewClient(relay.Hostname(), options...)
	if err != nil {
		return err
	}
	submit := func(to ...string) error {
		email, err := compose(r, n, to...)
		if err != nil {
			return err
		}
		// The relay owns the email once it has acknowledged DATA, however the session ends (RFC 5321, section 6.1).
		if err := client.DialAndSendWithContext(ctx, email); !email.IsDelivered() {
			return cmp.Or(email.SendError(), err)
		}
		return nil
	}
	if err = submit(r.To...); len(r.To) == 1 || !refused(err) {
		return err
	}
	return submitEach(r.To, submit) // one rejected address fails the email for all
}

// domain returns the site's name for HELO. Some relays reject "localhost".
func domain(n *api.Notification) string { return cmp.Or(n.Site, "site") + ".roost.internal" }

// compose builds the email for a notification.
func compose(r *api.Receiver, n *api.Notification, to ...string) (*mail.Msg, error) {
	out := mail.NewMsg()
	if err := errors.Join(out.From(cmp.Or(r.From, r.To[0])), out.To(to...)); err != nil {
		return nil, err
	}
	out.Subject(subject(n))
	out.SetDateWithValue(n.Time)
	out.SetMessageIDWithValue(n.ID + "@" + domain(n))
	out.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834: suppresses out-of-office replies
	out.SetBodyString(mail.TypeTextPlain, body(n))
	return out, nil
}

// partialError reports that an email was accepted for only some of its addresses.
type partialError struct {
	refused []string
	later   []string // refused addresses whose rejection is temporary
	reply   string   // the relay's last rejection
}

func (p *partialError) Error() string {
	list := strings.Join(p.refused, ", ")
	return fmt.Sprintf("it rejects %s, but accepts the other addresses: %s", list, p.reply)
}

// refused reports whether a relay rejected a recipient address.
func refused(err error) bool {
	var failed *mail.SendError
	return errors.As(err, &failed) && failed.Reason == mail.ErrSMTPRcptTo
}

// temporary reports whether a relay's rejection is temporary.
func temporary(err error) bool {
	var failed *mail.SendError
	return errors.As(err, &failed) && failed.IsTemp()
}

// submitEach sends a separate email to each address. If at least one is accepted, the error is a [partialError], which
// prevents a full retry.
func submitEach(addresses []string, submit func(to ...string) error) (last error) {
	result := &partialError{}
	for _, to := range addresses {
		err := submit(to)
		if err == nil {
			continue
		}
		last = err
		result.refused = append(result.refused, to)
		if temporary(err) || !refused(err) && !rejected(err) {
			result.later = append(result.later, to)
		}
		text, _, _ := strings.Cut(err.Error(), ", affected recipient(s)")
		result.reply = strings.TrimPrefix(text, mail.ErrSMTPRcptTo.String()+": ")
	}
	if len(result.refused) == 0 || len(result.refused) == len(addresses) {
		return last
	}
	return result
}
