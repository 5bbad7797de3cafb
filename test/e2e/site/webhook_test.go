package site

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"

	"roost/appliance/api"
	"roost/appliance/lab"
)

// inbox is a webhook in the lab's network that receives critical alarms.
type inbox struct {
	messages chan api.Notification
	raised   map[string]string // id of the first message, by the entity of the alarm
}

// open adds it to the site. It listens until ctx ends.
func (b *inbox) open(ctx context.Context, s *site) error {
	b.messages = make(chan api.Notification, 1000)
	b.raised = map[string]string{}
	var listener net.Listener
	if err := s.Lab.Do(func() (err error) {
		listener, err = net.Listen("tcp", lab.Gateway+":0")
		return err
	}); err != nil {
		return err
	}
	server := &http.Server{Handler: b}
	go server.Serve(listener)
	context.AfterFunc(ctx, func() { server.Close() })
	url := "http://" + listener.Addr().String() + "/"
	return s.Roost(ctx, "receiver", "add", "inbox", "webhook", url, "--severity", "critical")
}

func (b *inbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var n api.Notification
	if err := json.NewDecoder(r.Body).Decode(&n); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	b.messages <- n
}

// await waits for the alarm of a program whose entity ends so. None may arrive again under another id.
func (b *inbox) await(ctx context.Context, suffix string) error {
	for {
		for entity := range b.raised {
			if strings.HasSuffix(entity, suffix) && len(b.messages) == 0 {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the receiver has not heard of %s, only of %v", suffix, b.raised)
		case n := <-b.messages:
			if err := b.take(n); err != nil {
				return err
			}
		}
	}
}

func (b *inbox) take(n api.Notification) error {
	if n.Change != "raised" {
		return nil
	}
	for _, a := range append(n.Others, *n.Alarm) {
		if id := b.raised[a.Entity]; a.Kind == "custom" && id != "" && id != n.ID {
			return fmt.Errorf("%s was raised by message %s, and again by %s", a.Entity, id, n.ID)
		}
		b.raised[a.Entity] = n.ID
	}
	return nil
}
