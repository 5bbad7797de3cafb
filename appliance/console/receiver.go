package console

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
)

// receiverView is a receiver with the derived values that pages show.
type receiverView struct{ api.Receiver }

// State returns the badge for its last delivery.
func (r receiverView) State() badge {
	switch {
	case r.Problem != "":
		return severe(api.Major, "failing")
	case !r.PendingSince.IsZero():
		return busy("sending")
	case r.Delivered.IsZero():
		return quiet("nothing sent yet")
	}
	return good("delivered")
}

// Receivers returns the receivers of alarms. The API omits their URLs and secrets.
func (p *page) Receivers() (out []receiverView, err error) {
	receivers, err := get[api.List[api.Receiver]](p, "/v1/receivers")
	for _, r := range receivers.Items {
		out = append(out, receiverView{r})
	}
	return out, err
}

// ReceiverTypes returns the types of receivers, sorted.
func (p *page) ReceiverTypes() []string { return slices.Sorted(maps.Keys(api.ReceiverTypes())) }

func receiverActions() []action {
	const one, back = "/v1/receivers/{receiver}", "/receivers"
	return []action{
		{path: "/receivers/{receiver}/test", verb: "roost receiver test {receiver}", back: back + "?tested={receiver}"},
		{
			path: "/receivers/add", title: "Add a receiver", verb: "roost receiver add NAME webhook URL", back: back,
			call: one, method: http.MethodPut, role: "admin", form: "receiver", check: checkReceiver,
			body: func(p *page) any { return enteredReceiver(p) },
			effect: func(p *page) (*effect, error) {
				p.request.SetPathValue("receiver", "NAME")
				return &effect{Effects: []string{"it gets the active alarms at once, and new ones from then on"}}, nil
			},
		},
		{
			path: "/receivers/{receiver}/remove", title: "Remove the receiver {receiver}", back: back,
			verb: "roost receiver remove {receiver}", call: one, method: http.MethodDelete, role: "admin",
			effect: func(p *page) (*effect, error) {
				return &effect{
					Stops: []string{"all notifications to " + p.request.PathValue("receiver")},
					Lost:  []string{"its URL and its secret"}, Undo: "Add it again.",
				}, nil
			},
		},
	}
}

func enteredReceiver(p *page) *api.Receiver {
	text := func(field string) string { return strings.TrimSpace(p.Entered(field)) }
	return &api.Receiver{
		Schema: 1, Name: text("name"), Type: text("type"), URL: text("url"), Secret: p.Entered("secret"),
		User: text("user"), To: strings.Fields(strings.ReplaceAll(text("to"), ",", " ")), From: text("from"),
		Severity: api.Severity(text("severity")), Authority: text("authority"),
	}
}

// checkReceiver validates the form, whose name becomes part of the API path. The API would replace a receiver of that
// name, including the settings that the form does not have.
func checkReceiver(p *page) error {
	r := enteredReceiver(p)
	if err := r.Validate(); err != nil {
		return api.Invalid.Wrap(err)
	}
	existing, err := p.Receivers()
	if slices.ContainsFunc(existing, func(other receiverView) bool { return other.Name == r.Name }) {
		return api.Conflict.Errorf("cannot add receiver %s: it exists; choose another name, or remove it first", r.Name)
	}
	p.request.SetPathValue("receiver", r.Name)
	return err
}
