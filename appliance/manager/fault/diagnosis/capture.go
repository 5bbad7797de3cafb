package diagnosis

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

const (
	// drainTime is how long a slow operator may still read after the capture has ended.
	drainTime = 10 * time.Minute
	// batchTime is the pause after a small part of the output. On a controller, a capture can see the link to the hub
	// that carries it, and would otherwise consist of its own packets.
	batchTime = 500 * time.Millisecond
	batchSize = 32 << 10 // bytes
)

// capture streams the output of tcpdump, and returns its summary.
func (a *Agent) capture(ctx context.Context, request api.CaptureRequest, lines *json.Encoder) (string, error) {
	if err := request.Validate(); err != nil {
		return "", err
	}
	request = request.WithDefaults()
	if err := checkInterface(request.Interface); err != nil {
		return "", err
	}
	if _, err := exec.LookPath("tcpdump"); err != nil {
		return "", &api.Problem{
			Kind: api.Conflict, Detail: "its release has no tcpdump",
			Hint: "include roost:parts/capture.yaml in the recipe, run roost lock, and update the host",
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	command := a.confined(ctx, "capture", []string{
		"Description=Packet capture", "User=nobody", "AmbientCapabilities=CAP_NET_RAW",
		"CapabilityBoundingSet=CAP_NET_RAW", "TemporaryFileSystem=/var:ro /run:ro", "ProtectProc=invisible",
		"BindReadOnlyPaths=-/run/systemd/resolve", // for the names in a filter
		"RestrictAddressFamilies=AF_PACKET AF_NETLINK AF_UNIX AF_INET AF_INET6", "RuntimeMaxSec=25min",
	}, tcpdump(request)...)
	stdout, err := command.StdoutPipe()
	if err != nil {
		return "", err
	}
	stderr, err := command.StderrPipe()
	if err != nil {
		return "", err
	}
	if err := command.Start(); err != nil {
		return "", err
	}
	messages := bufio.NewScanner(stderr)
	last, listening := awaitListening(messages)
	if !listening {
		return "", notStarted(last, command.Wait())
	}
	if err := sendBatches(ctx, stdout, lines); err != nil {
		cancel()
		return "", cmp.Or(err, command.Wait())
	}
	var summary []string
	for messages.Scan() {
		if text := messages.Text(); text != "" && !strings.HasSuffix(text, "received by filter") {
			summary = append(summary, text)
		}
	}
	if err := command.Wait(); err != nil {
		return "", fmt.Errorf("%s: %w", strings.Join(summary, ", "), err)
	}
	return cmp.Or(strings.Join(summary, ", "), "the capture has ended"), nil
}

// tcpdump returns the command line of a capture. The number of packets and their length limit its size.
func tcpdump(r api.CaptureRequest) []string {
	args := []string{
		"timeout", "--preserve-status", strconv.Itoa(r.Seconds),
		"tcpdump", "-n", "--no-promiscuous-mode", "--interface=" + r.Interface, "-c", strconv.Itoa(r.Packets),
		"--snapshot-length=" + strconv.Itoa(api.CaptureSnapLength), "--buffer-size=8192", "--immediate-mode",
	}
	if r.Text {
		args = append(args, "-e", "-l")
	} else {
		args = append(args, "--packet-buffered", "-w", "-")
	}
	filter := fmt.Sprintf("not tcp port %d", api.Port)
	if strings.TrimSpace(r.Filter) != "" {
		filter += " and (" + r.Filter + ")"
	}
	return append(args, "--", filter)
}

// checkInterface refuses unknown names. libpcap also has devices for USB, D-Bus and netfilter.
func checkInterface(name string) error {
	links, err := net.Interfaces()
	if err != nil {
		return err
	}
	names := []string{"any"}
	for _, link := range links {
		names = append(names, link.Name)
	}
	if !slices.Contains(names, name) {
		return api.Invalid.Errorf("it has no interface %s; want one of %s", name, strings.Join(names, ", "))
	}
	return nil
}

// awaitListening reads the messages of tcpdump until it has begun to capture. Otherwise it returns the last one.
func awaitListening(messages *bufio.Scanner) (last string, listening bool) {
	for messages.Scan() {
		last = strings.TrimPrefix(messages.Text(), "tcpdump: ")
		if strings.HasPrefix(last, "listening on ") {
			return "", true
		}
	}
	return last, false
}

// notStarted explains why tcpdump has not begun to capture.
func notStarted(message string, err error) error {
	if message == "" {
		return fmt.Errorf("tcpdump does not start: %w", err)
	}
	return &api.Problem{
		Kind: api.Invalid, Detail: message,
		Hint: "a filter has the syntax of pcap-filter(7), such as: host 192.0.2.7 and port 443",
	}
}

// sendBatches sends a line without data, and then the output until it ends.
func sendBatches(ctx context.Context, output io.Reader, lines *json.Encoder) error {
	if err := lines.Encode(api.Output{}); err != nil {
		return err
	}
	buffer := make([]byte, 2*batchSize)
	for {
		n, err := output.Read(buffer)
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := lines.Encode(api.Output{Data: buffer[:n]}); err != nil {
			return err
		}
		if n < batchSize && !sleep.For(ctx, batchTime) {
			return ctx.Err()
		}
	}
}
