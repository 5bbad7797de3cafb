package api

import (
	"cmp"
	"regexp"
	"strings"
)

// Limits of a packet capture. Together they keep a capture below 100 MB.
const (
	DefaultCapturePackets = 1000
	MaxCapturePackets     = 50000
	DefaultCaptureSeconds = 60
	MaxCaptureSeconds     = 600
	CaptureSnapLength     = 1600 // bytes of each packet
)

// Trailers of the response to a [CaptureRequest]. A complete response has one of them.
const (
	CaptureEndTrailer   = "Roost-Capture-End"   // the numbers of captured and dropped packets
	CaptureErrorTrailer = "Roost-Capture-Error" // why the capture was cut short
)

// CaptureRequest asks a host to capture packets. It never captures those of the site's API, which carries the capture.
type CaptureRequest struct {
	Interface string `json:"interface,omitempty"` // name of a network interface; the default is any, for all
	Filter    string `json:"filter,omitempty"`    // expression in the syntax of pcap-filter(7); at most 1024 bytes
	Packets   int    `json:"packets,omitempty"`   // number of packets to capture, at most 50000; the default is 1000
	Seconds   int    `json:"seconds,omitempty"`   // the capture ends after this time, at most 600; the default is 60
	Text      bool   `json:"text,omitempty"`      // return a line of text for each packet, instead of a pcap file
}

var captureInterface = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,14}$`)

// WithDefaults returns the request with all fields set.
func (r CaptureRequest) WithDefaults() CaptureRequest {
	r.Interface = cmp.Or(r.Interface, "any")
	r.Packets = cmp.Or(r.Packets, DefaultCapturePackets)
	r.Seconds = cmp.Or(r.Seconds, DefaultCaptureSeconds)
	return r
}

// Validate checks the request independently of the host.
func (r CaptureRequest) Validate() error {
	r = r.WithDefaults()
	switch {
	case !captureInterface.MatchString(r.Interface):
		return Invalid.Errorf("cannot capture on %.40q: want the name of a network interface, or any", r.Interface)
	case r.Packets < 1 || r.Packets > MaxCapturePackets:
		return Invalid.Errorf("cannot capture %d packets: want 1 to %d; select fewer with a filter",
			r.Packets, MaxCapturePackets)
	case r.Seconds < 1 || r.Seconds > MaxCaptureSeconds:
		return Invalid.Errorf("cannot capture for %d seconds: want 1 to %d", r.Seconds, MaxCaptureSeconds)
	case len(r.Filter) > 1024 || strings.ContainsFunc(r.Filter, func(c rune) bool { return c < ' ' || c > '~' }):
		return Invalid.Errorf("cannot use the filter: want one line of at most 1024 ASCII characters, such as port 67")
	}
	return nil
}
