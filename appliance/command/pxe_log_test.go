package command

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"roost/pxe"
)

// TestBootLines checks that events and warnings have the same style and are printed once.
func TestBootLines(t *testing.T) {
	var said strings.Builder
	log := slog.New(bootWarnings{w: &said}).With("interface", "eth1")
	log.Info("sent file by TFTP")
	event := pxe.Event{Time: time.Date(2026, 12, 20, 4, 43, 15, 0, time.Local), Kind: pxe.Offered}
	event.Client.MAC = net.HardwareAddr{0x52, 0x54, 0, 1, 2, 3}
	printBoot(&said)(event)
	log.Warn("cannot send a DHCP answer", "to", "10.77.0.9", "error", errors.New("network is down"))
	first, second, _ := strings.Cut(strings.TrimSpace(said.String()), "\n")
	if first != "04:43:15  52:54:00:01:02:03  offer       " {
		t.Errorf("an event is %q", first)
	}
	const warning = "  warning: cannot send a DHCP answer (interface eth1, to 10.77.0.9): network is down"
	if !strings.HasSuffix(second, warning) || len(second) != len(time.TimeOnly)+len(warning) {
		t.Errorf("a warning is %q", second)
	}
}
