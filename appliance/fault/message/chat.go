package message

import (
	"context"
	"encoding/json"
	"mime"
	"net/http"
	"strings"

	"roost/appliance/api"
)

const (
	longestChat = 2000 // bytes: Discord refuses more characters, Rocket.Chat more than 5000
	longestPush = 4095 // bytes: of more, ntfy makes a file, or refuses it
)

// chat sends a message in the form that Slack takes, and Mattermost, Rocket.Chat and Discord (at its URL with /slack)
// as well.
func (m *Manager) chat(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	plain := strings.NewReplacer( // else a text could mention everybody, a group or a user
		"&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b",
	)
	title := plain.Replace(subject(n)) + "\n"
	body, err := json.Marshal(map[string]any{"text": title + brief(n, longestChat-len(title), plain), "mrkdwn": false})
	if err != nil {
		return err
	}
	return m.call(ctx, r, http.MethodPost, http.Header{"Content-Type": {"application/json"}}, body)
}

// push sends a message in the form that ntfy takes, which rings telephones.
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
	return m.call(ctx, r, http.MethodPost, header, []byte(brief(n, longestPush, strings.NewReplacer())))
}

// authorize proves who asks: by user and password, or by a token.
func authorize(header http.Header, r *api.Receiver) {
	switch {
	case r.User != "":
		request := http.Request{Header: header}
		request.SetBasicAuth(r.User, r.Secret)
	case r.Secret != "":
		header.Set("Authorization", "Bearer "+r.Secret)
	}
}
