package message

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

// mail hands a message to a mail relay. A second copy has the same Message-ID, by which mail programs drop it. The
// error is a [partial] if only some of the receiver's addresses get it.
func (m *Manager) mail(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	relay, err := url.Parse(r.URL)
	if err != nil {
		return errors.New("its URL is malformed")
	}
	conf, err := trusting(r)
	if err != nil {
		return err
	}
	conf.ServerName = relay.Hostname()
	dialer, port, policy := m.dialer(), 587, mail.TLSMandatory
	dial := dialer.DialContext
	if relay.Scheme == "smtps" { // the library finds a connection that is encrypted already
		port, policy, dial = 465, mail.TLSOpportunistic, (&tls.Dialer{NetDialer: dialer, Config: conf}).DialContext
	}
	if text := relay.Port(); text != "" {
		if port, err = strconv.Atoi(text); err != nil {
			return err
		}
	}
	options := []mail.Option{
		mail.WithPort(port), mail.WithTLSPolicy(policy), mail.WithTLSConfig(conf), mail.WithDialContextFunc(dial),
		mail.WithTimeout(sendLimit), mail.WithHELO(domain(n)),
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
		email, err := write(r, n, to...)
		if err != nil {
			return err
		}
		// The relay has it after its reply to the data, however the session ends (RFC 5321, section 6.1).
		if err := client.DialAndSendWithContext(ctx, email); !email.IsDelivered() {
			return cmp.Or(email.SendError(), err)
		}
		return nil
	}
	if err = submit(r.To...); len(r.To) == 1 || !refused(err) {
		return err
	}
	return submitEach(r.To, submit) // a relay that refuses one address of an email gives it to nobody
}

// domain names the site to relays, some of which hang up on "localhost".
func domain(n *api.Notification) string { return cmp.Or(n.Site, "site") + ".roost.internal" }

// write writes a letter with a message to some addresses.
func write(r *api.Receiver, n *api.Notification, to ...string) (*mail.Msg, error) {
	out := mail.NewMsg()
	if err := errors.Join(out.From(cmp.Or(r.From, r.To[0])), out.To(to...)); err != nil {
		return nil, err
	}
	out.Subject(subject(n))
	out.SetDateWithValue(n.Time)
	out.SetMessageIDWithValue(n.ID + "@" + domain(n))
	out.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834: no absence notice answers it
	out.SetBodyString(mail.TypeTextPlain, body(n))
	return out, nil
}

// partial is the error of a message that some of its addresses got, and others did not.
type partial struct {
	refused []string
	later   []string // those of them for which the relay may take it later
	answer  string   // of the relay to the last of them
}

func (p *partial) Error() string {
	list := strings.Join(p.refused, ", ")
	return fmt.Sprintf("it refuses %s, and the other addresses get letters: %s", list, p.answer)
}

// refused reports whether a relay did not accept an address.
func refused(err error) bool {
	var failed *mail.SendError
	return errors.As(err, &failed) && failed.Reason == mail.ErrSMTPRcptTo
}

// temporary reports whether a relay may accept later what it refuses now.
func temporary(err error) bool {
	var failed *mail.SendError
	return errors.As(err, &failed) && failed.IsTemp()
}

// submitEach sends one email to each address. Once one has arrived the error is a [partial], so that it is not sent
// again.
func submitEach(addresses []string, submit func(to ...string) error) (last error) {
	some := &partial{}
	for _, to := range addresses {
		err := submit(to)
		if err == nil {
			continue
		}
		if last, some.refused = err, append(some.refused, to); temporary(err) || !refused(err) && !rejected(err) {
			some.later = append(some.later, to)
		}
		text, _, _ := strings.Cut(err.Error(), ", affected recipient(s)")
		some.answer = strings.TrimPrefix(text, mail.ErrSMTPRcptTo.String()+": ")
	}
	if len(some.refused) == 0 || len(some.refused) == len(addresses) {
		return last
	}
	return some
}
