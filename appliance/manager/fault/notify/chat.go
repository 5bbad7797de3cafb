package notify

import (
	"context"
	"encoding/json"
	"mime"
	"net/http"
	"strings"

	"roost/appliance/api"
)

const (
	maxChat = 2000 // bytes; Discord's limit is 2000 characters and Rocket.Chat's 5000
	maxPush = 4095 // bytes; ntfy turns a longer message into an attachment, or rejects it
)

// chat sends a notification in Slack's format, which Mattermost, Rocket.Chat and Discord (at its /slack URL) also
// accept.
func (m *Manager) chat(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	escape := strings.NewReplacer( // prevents a text from mentioning a channel, a group or a user
		"&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b",
	)
	title := escape.Replace(subject(n)) + "\n"
	body, err := json.Marshal(map[string]any{"text": title + brief(n, maxChat-len(title), escape), "mrkdwn": false})
	if err != nil {
		return err
	}
	return m.call(ctx, r, http.MethodPost, http.Header{"Content-Type": {"application/json"}}, body)
}

// push sends a push notification in ntfy's format.
func (m *Manager) push(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	priority := "default"
	if n.Alarm != nil && n.Change != cleared {
		switch n.Alarm.Severity {
		case api.Critical:
			priority = "urgent"
		case api.Major:
			priority = "high"
		}
	}
	header := http.Header{"Title": {mime.QEncoding.Encode("utf-8", subject(n))}, "Priority": {priority}}
	authorize(header, r)
	return m.call(ctx, r, http.MethodPost, header, []byte(brief(n, maxPush, strings.NewReplacer())))
}

// authorize adds basic authentication or a bearer token to a request.
func authorize(header http.Header, r *api.Receiver) {
	switch {
	case r.User != "":
		request := http.Request{Header: header}
		request.SetBasicAuth(r.User, r.Secret)
	case r.Secret != "":
		header.Set("Authorization", "Bearer "+r.Secret)
	}
}
