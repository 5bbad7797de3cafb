package notify

import (
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode/utf8"

	"roost/appliance/api"
)

// request is what a service of the web was asked.
type request struct {
	header http.Header
	body   string
}

// asked sends a message to a receiver of a type, and returns the request that arrives.
func asked(t *testing.T, to api.Receiver, n *api.Notification) request {
	t.Helper()
	got := make(chan request, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) {
		body, err := io.ReadAll(q.Body)
		if err != nil || q.Method != http.MethodPost || q.URL.Path != "/key" {
			t.Errorf("%v: %s %s", err, q.Method, q.URL)
		}
		got <- request{q.Header, string(body)}
	}))
	defer server.Close()
	to.URL = server.URL + "/key"
	if err := newRig(t).messages.send(t.Context(), &to, n); err != nil {
		t.Fatal(err)
	}
	return <-got
}

// many is a message about as many alarms as there can be, with words as long as the store keeps them.
func many() *api.Notification {
	long := disk
	long.Text = strings.Repeat("ü&", 160)
	long.Remedy = strings.Repeat("<", 500)
	n := &api.Notification{ID: "1", Site: "harbour", Change: raised, Alarm: &disk, More: 30}
	for range maxListed - 1 {
		n.Others = append(n.Others, long)
	}
	return n
}

// TestSlack: https://docs.slack.dev/messaging/formatting-message-text has what must be escaped.
func TestSlack(t *testing.T) {
	var message struct {
		Text   string
		Markup *bool `json:"mrkdwn"`
	}
	read := func(n *api.Notification) string {
		q := asked(t, api.Receiver{Type: api.Slack}, n)
		err := json.Unmarshal([]byte(q.body), &message)
		if err != nil || q.header.Get("Content-Type") != "application/json" {
			t.Fatalf("%v in %s, %s", err, q.body, q.header)
		}
		return message.Text
	}
	text := read(&api.Notification{Site: "harbour", Change: raised, Alarm: &hostile})
	for _, want := range []string{
		"[harbour] critical: Tür \"Süd\" &lt;b&gt;offen&lt;/b&gt;", "Größe &amp; Maß",
		"&lt;!channel&gt; @\u200bhere *fett*",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("there is no %q in %q", want, text)
		}
	}
	if message.Markup == nil || *message.Markup {
		t.Error("Slack would read the text as markup")
	}
	text = read(many())
	if len(text) > maxChat || !strings.Contains(text, disk.Text) || !strings.Contains(text, "not shown here: 30.") {
		t.Errorf("31 alarms are told in %d bytes: %s", len(text), text)
	}
}

// TestNtfy: https://docs.ntfy.sh/publish has the headers, how words in them are encoded, and the limit of a message.
func TestNtfy(t *testing.T) {
	for _, test := range []struct {
		to    api.Receiver
		prove string
	}{
		{api.Receiver{Type: api.Ntfy}, ""},
		{api.Receiver{Type: api.Ntfy, Secret: "tk_1"}, "Bearer tk_1"},
		{api.Receiver{Type: api.Ntfy, User: "ann", Secret: "b"}, "Basic YW5uOmI="},
	} {
		n := &api.Notification{Site: "harbour", Change: raised, Alarm: &hostile}
		q := asked(t, test.to, n)
		title, err := new(mime.WordDecoder).DecodeHeader(q.header.Get("Title"))
		if err != nil || title != subject(n) || q.body != body(n) {
			t.Errorf("%v: it gets %q, %q", err, title, q.body)
		}
		if q.header.Get("Priority") != "urgent" || q.header.Get("Authorization") != test.prove {
			t.Errorf("its headers are %q", q.header)
		}
	}
	text := asked(t, api.Receiver{Type: api.Ntfy}, many()).body
	isWhole := strings.Contains(text, disk.Text) && strings.Contains(text, "not shown here: ")
	if len(text) > maxPush || !utf8.ValidString(text) || !isWhole {
		t.Errorf("31 alarms are told in %d bytes: %s", len(text), text)
	}
}
