package notify

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"roost/appliance/api"
)

// Sender delivers notifications for a caller that keeps its own receivers and decides what to send, as a hub does.
type Sender struct {
	manager *Manager

	mu     sync.Mutex         // guards firing
	firing map[string][]alert // alerts by receiver
}

// NewSender returns a sender. allow checks each address before it connects to it.
func NewSender(allow func(netip.Addr) error) *Sender {
	return &Sender{manager: New(Config{Allow: allow}), firing: map[string][]alert{}}
}

// Send makes one attempt to deliver a notification.
func (s *Sender) Send(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	return s.manager.send(ctx, r, n)
}

// Alert sends an Alertmanager all active alarms, by the name of their site, and resolves those that are no longer
// among them. It must be repeated every minute. own is the site of the heartbeat, if the receiver wants one.
func (s *Sender) Alert(ctx context.Context, r *api.Receiver, own string, alarms map[string][]*api.Alarm) error {
	var list []alert
	now := time.Now()
	for site, active := range alarms {
		for _, a := range active {
			list = append(list, alertOf(a, site, now))
		}
	}
	if r.Heartbeat {
		list = append(list, watchdog(own, now))
	}
	s.mu.Lock()
	list, firing := resolveMissing(list, s.firing[r.Name], now)
	s.mu.Unlock()
	if err := s.manager.alert(ctx, r, list, now); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.firing[r.Name] = firing
	return nil
}
