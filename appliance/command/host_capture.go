package command

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/images/output"
)

func hostCaptureCommand() *cobra.Command {
	var request api.CaptureRequest
	duration := cli.Duration(api.DefaultCaptureSeconds * time.Second)
	c := &cobra.Command{
		Use:   "capture HOST [FILTER...]",
		Short: "Capture the network packets of a host",
		Long: "Print a line for each packet on a host, or write the packets to a pcap file on this computer. FILTER " +
			"has the syntax of tcpdump. The capture ends at its first limit, or with Ctrl-C. It has the first 1,600 " +
			"bytes of each packet, stores nothing on the host, and omits the site's API on TCP port 7443. It " +
			"requires the admin role, and is recorded in the audit log.",
		Example: "  roost host capture worker-0 port 67 or port 68\n" +
			"  roost host capture worker-0 --interface eno1 --write uplink.pcap host 192.0.2.7",
		Args: cli.Between(1, math.MaxInt), ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	f := c.Flags()
	f.StringVarP(&request.Interface, "interface", "i", "any", "network interface; roost vm show names that of a VM")
	f.IntVarP(&request.Packets, "packets", "c", api.DefaultCapturePackets,
		fmt.Sprintf("end after this many packets, at most %d", api.MaxCapturePackets))
	f.Var(&duration, "duration", "end after this time, at most 10m")
	file := f.StringP("write", "w", "", "write a pcap file for Wireshark; - is the standard output")
	c.RunE = func(c *cobra.Command, args []string) error {
		request.Filter = strings.Join(args[1:], " ")
		request.Seconds = int(time.Duration(duration).Seconds())
		request.Text = *file == ""
		if request.Seconds == 0 || request.Packets == 0 {
			return cli.Usage(c, errors.New("cannot capture without limits: want at least 1 packet and 1s"))
		}
		if err := request.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		switch *file {
		case "":
			return capture(c, args[0], request, func(r io.Reader) error { return printPackets(c.OutOrStdout(), r) })
		case "-":
			if acceptsEscapes(c.OutOrStdout()) {
				return cli.Usage(c, errors.New("cannot write a pcap file to a terminal; name a file, or use a pipe"))
			}
			return capture(c, args[0], request, func(r io.Reader) error {
				_, err := io.Copy(c.OutOrStdout(), r)
				return err
			})
		}
		return captureToFile(c, args[0], request, *file)
	}
	return c
}

// captureToFile keeps the packets that have arrived, also if the capture is cut short.
func captureToFile(c *cobra.Command, host string, request api.CaptureRequest, path string) error {
	pcap := output.Kind{Name: "a packet capture", Is: func(content *io.SectionReader) bool {
		magic, _ := bufio.NewReader(content).Peek(4)
		return string(magic) == "\xd4\xc3\xb2\xa1"
	}}
	var captureErr error
	err := pcap.Write(path, 0o600, func(file *os.File) error {
		var size int64
		captureErr = capture(c, host, request, func(r io.Reader) (err error) {
			size, err = io.Copy(file, r)
			return err
		})
		if size == 0 {
			return errors.Join(captureErr, c.Context().Err())
		}
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(c.ErrOrStderr(), "Wrote %s.\n", path)
	return captureErr
}

// capture passes the output of a capture to read. Ctrl-C is a normal end.
func capture(c *cobra.Command, host string, request api.CaptureRequest, read func(io.Reader) error) error {
	site, err := connect(c)
	if err != nil {
		return err
	}
	defer site.Close()
	packets, err := site.Capture(c.Context(), host, request)
	if err != nil {
		return err
	}
	defer packets.Close()
	fmt.Fprintf(c.ErrOrStderr(), "Capturing on %s of %s, for at most %d packets and %s; Ctrl-C ends it.\n",
		request.Interface, host, request.Packets, cli.ShortDuration(time.Duration(request.Seconds)*time.Second))
	if err := read(packets); c.Context().Err() != nil {
		return nil
	} else if err != nil {
		return fmt.Errorf("the capture ends here: %w", err)
	}
	summary, err := packets.Result()
	if err == nil {
		fmt.Fprintln(c.ErrOrStderr(), cli.Printable(summary))
	}
	return err
}

func printPackets(w io.Writer, text io.Reader) error {
	lines := bufio.NewScanner(text)
	for lines.Scan() {
		if _, err := fmt.Fprintln(w, cli.Printable(lines.Text())); err != nil {
			return err
		}
	}
	return lines.Err()
}
