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
		mail.WithTimeout(sendLimit), mail.WithHELO("localhost"),
	}
	if r.User != "" {
		options = append(options, mail.WithSMTPAuth(mail.SMTPAuthAutoDiscover), mail.WithUsername(r.User),
			mail.WithPassword(r.Secret))
	}
	client, err := mail.NewClient(relay.Hostname(), options...)
	if err != nil {
		return err
	}
	whole, err := write(r, n, r.To...)
	if err != nil {
		return err
	}
	err = client.DialAndSendWithContext(ctx, whole)
	if len(r.To) == 1 || !refused(err) {
		return err
	}
	each := make([]*mail.Msg, len(r.To)) // a relay that refuses one address of a letter gives it to nobody
	for i, to := range r.To {
		if each[i], err = write(r, n, to); err != nil {
			return err
		}
	}
	err = client.DialAndSendWithContext(ctx, each...)
	return fate(r.To, each, err)
}

// write writes a letter with a message to some addresses.
func write(r *api.Receiver, n *api.Notification, to ...string) (*mail.Msg, error) {
	out := mail.NewMsg()
	if err := errors.Join(out.From(cmp.Or(r.From, r.To[0])), out.To(to...)); err != nil {
		return nil, err
	}
	out.Subject(subject(n))
	out.SetDateWithValue(n.Time)
	out.SetMessageIDWithValue(n.ID + "@" + cmp.Or(n.Site, "site") + ".roost.internal")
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

// fate returns what became of a message that went to each address in a letter of its own.
func fate(to []string, letters []*mail.Msg, err error) error {
	some := &partial{}
	for i, l := range letters {
		switch {
		case l.IsDelivered():
		case !refused(l.SendError()):
			return err
		default:
			some.refused = append(some.refused, to[i])
			if temporary(l.SendError()) {
				some.later = append(some.later, to[i])
			}
			text, _, _ := strings.Cut(l.SendError().Error(), ", affected recipient(s)")
			some.answer = strings.TrimPrefix(text, mail.ErrSMTPRcptTo.String()+": ")
		}
	}
	if len(some.refused) == 0 || len(some.refused) == len(to) {
		return err
	}
	return some
}
