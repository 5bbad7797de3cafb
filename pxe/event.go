package pxe

import (
	"context"
	"time"

	"roost/images"
	"roost/pxe/dhcp"
)

// EventKind identifies a step of a boot.
type EventKind string

// Event kinds, in the order of a successful boot.
const (
	Discovered   EventKind = "discover"  // DHCP DISCOVER of a machine that wants to boot
	Refused      EventKind = "refused"   // not served; see Reason
	FromDisk     EventKind = "disk"      // not served because it should boot from disk; see Reason
	Exhausted    EventKind = "exhausted" // no free address
	Offered      EventKind = "offer"     // an offer was sent
	Requested    EventKind = "request"   // proxy mode: it requests Client.Address from the foreign server
	Acknowledged EventKind = "ack"       // Client.Address is leased to it
	Denied       EventKind = "nak"       // its requested address was rejected
	// Client.Address is in use, as detected by the client or by the server's probe; see Reason
	Declined    EventKind = "decline"
	BootServer  EventKind = "binl"        // a reply was sent on port 4011
	TFTPStarted EventKind = "tftp-start"  // File
	TFTPDone    EventKind = "tftp-done"   // File, Bytes, Took
	TFTPFailed  EventKind = "tftp-failed" // File, Bytes, Took, Reason
	HTTPStarted EventKind = "http-start"  // File
	HTTPDone    EventKind = "http-done"   // File, Bytes, Took
	HTTPFailed  EventKind = "http-failed" // File, Bytes, Took, Reason
	ForeignDHCP EventKind = "foreign"     // foreign DHCP server detected in Own mode: Client.Interface, Foreign
)

// Event is one step of a machine's boot.
type Event struct {
	Time    time.Time
	Boot    time.Time // start of this boot; identifies the boot together with the MAC
	Kind    EventKind
	Client  Client
	Release images.Digest // the release being booted, if known
	File    string        // TFTP name or HTTP path
	Bytes   int64         // sent
	Took    time.Duration
	Reason  string
	Foreign dhcp.Foreign
}

// emit queues an event for OnEvent. If the listener falls behind, events are dropped so that boots are not delayed.
func (s *Server) emit(e Event) {
	if e.Time.IsZero() {
		e.Time = time.Now()
	}
	if e.Boot.IsZero() {
		e.Boot = s.clients.began(e.Client)
	}
	select {
	case s.events <- &e:
	default:
		s.lost.Add(1)
	}
}

// dispatch passes events to OnEvent until ctx is done and the queue is empty.
func (s *Server) dispatch(ctx context.Context) {
	for {
		select {
		case e := <-s.events:
			s.deliver(*e)
			continue
		default:
		}
		select {
		case e := <-s.events:
			s.deliver(*e)
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) deliver(e Event) {
	if lost := s.lost.Swap(0); lost > 0 {
		s.config.Log.Warn("boot events were lost; OnEvent is too slow", "events", lost)
	}
	s.config.OnEvent(e)
}

// kindOf translates the steps of package dhcp.
func kindOf(step dhcp.Step) EventKind { return EventKind(step) }
