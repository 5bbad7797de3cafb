package command

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"rsc.io/qr"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/images"
)

// consoleLink is what a browser needs to sign in.
type consoleLink struct {
	URL         string        `json:"url"`
	Expires     time.Time     `json:"expires"`
	Certificate images.Digest `json:"certificate"` // SHA-256 of the certificate that the controller shows
	// the same by the site's own DNS name, at which browsers know the certificate; empty: it has none
	Named  string `json:"named,omitempty"`
	Device bool   `json:"device,omitempty"` // the browser stays signed in for 90 days
	// the same at the site's floating address, where pages outlive their controller; empty: it has none
	Floating string `json:"floating,omitempty"`
}

// Console returns the verb that lets a browser sign in to the site's web console.
func Console() *cobra.Command {
	var role, root string
	var code, device bool
	c := &cobra.Command{
		Use:   "console",
		Short: "Print a link that signs a browser in to the site's web console",
		Long: "Print a link that signs a browser in to the site's web console, as you. The link works once, within 5\n" +
			"minutes; the session lasts 12 hours, and ends at once when you are removed from the site.\n\n" +
			"--device enrols a phone: it stays signed in for 90 days, in any network. What cannot be undone needs a new link\n" +
			"after 12 hours. roost session list shows your browsers, and roost session end signs a lost phone out.\n\n" +
			"Browsers warn of the site's certificate, because they do not know who signed it. Compare the fingerprint, or\n" +
			"import the site's root certificate, which --root-certificate saves. A site with a DNS name can have a\n" +
			"certificate that browsers know: roost site certificate install.",
		Example: "  roost console\n  roost console --qr                 # for a phone\n" +
			"  roost console --device --qr        # for your own phone, for 90 days\n" +
			"  roost console --role reader        # for a screen on the wall",
		Args: cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	f := c.Flags()
	f.VarP(cli.Choice(&role, []string{"admin", "operator", "reader"}), "role", "",
		"the most that the session may do: admin, operator or reader; your own role when empty")
	cli.Offer(c, "role",
		cobra.FixedCompletions([]string{"admin", "operator", "reader"}, cobra.ShellCompDirectiveNoFileComp))
	f.BoolVar(&code, "qr", false, "also print the link as a QR code, which a phone can read")
	f.BoolVar(&device, "device", false, "enrol a device of your own, such as a phone, for 90 days")
	f.StringVar(
		&root,
		"root-certificate",
		"",
		"also write the site's root certificate to this file, for browsers to import",
	)
	c.RunE = func(c *cobra.Command, _ []string) error {
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		if root != "" {
			if err := os.WriteFile(root, []byte(own.Root), 0o644); err != nil {
				return fmt.Errorf("cannot save root certificate: %w", err)
			}
		}
		ticket, address, err := site.Ticket(c.Context(), api.Ticket{Role: role, Device: device})
		if device && api.Invalid.In(err) {
			return fmt.Errorf("cannot enrol a device: the site's release may be too old for it: %w", err)
		}
		if err != nil {
			return err
		}
		link := consoleLink{URL: address, Expires: ticket.Expires, Certificate: ticket.Certificate, Device: device}
		if ticket.Name != "" {
			link.Named = withHost(address, ticket.Name)
		}
		if ticket.Floating != "" {
			link.Floating = withHost(address, ticket.Floating)
		}
		if *format != "table" {
			return cli.Table{Value: link}.Print(c.OutOrStdout(), *format)
		}
		return link.print(c.OutOrStdout(), code)
	}
	return c
}

// withHost returns an address with a name in the place of its host.
func withHost(address, name string) string {
	u, err := url.Parse(address)
	if err != nil {
		return address
	}
	u.Host = net.JoinHostPort(name, u.Port())
	return u.String()
}

func (l consoleLink) print(w io.Writer, code bool) error {
	link := cmp.Or(l.Named, l.Floating, l.URL)
	fmt.Fprintf(w, "%s\n\n", link)
	if code {
		picture, err := qr.Encode(link, qr.L)
		if err != nil {
			return fmt.Errorf("cannot make QR code: %w", err)
		}
		fmt.Fprintf(w, "%s\n", renderQR(picture))
	}
	if l.Device {
		fmt.Fprintln(w, "It enrols the device that opens it for 90 days.")
	}
	if l.Named != "" {
		fmt.Fprintf(w, "Where that name is not known, open this instead:\n%s\n\n", l.URL)
	} else if link != l.URL {
		fmt.Fprintf(w, "Where the site's floating address is out of reach, open this instead:\n%s\n\n", l.URL)
	}
	_, err := fmt.Fprintf(
		w,
		"The link works once, within 5 minutes. If the browser warns, go on only if the certificate's SHA-256\n"+
			"fingerprint is\n%s\n",
		formatFingerprint(l.Certificate),
	)
	return err
}

// formatFingerprint returns a digest as browsers show it, in two lines.
func formatFingerprint(d images.Digest) string {
	digits := strings.ToUpper(d.Hex())
	var b strings.Builder
	for i := 0; i+2 <= len(digits); i += 2 {
		b.WriteString(digits[i : i+2])
		switch {
		case i+2 == len(digits)/2:
			b.WriteString(":\n")
		case i+2 < len(digits):
			b.WriteString(":")
		}
	}
	return b.String()
}

// renderQR draws a QR code with half blocks, light on dark as terminals are, and with the margin that readers need.
func renderQR(code *qr.Code) string {
	const margin = 2
	light := func(x, y int) bool { return !code.Black(x, y) } // outside of the code, too
	var b strings.Builder
	for y := -margin; y < code.Size+margin; y += 2 {
		for x := -margin; x < code.Size+margin; x++ {
			upper, lower := light(x, y), light(x, y+1) && y+1 < code.Size+margin
			switch {
			case upper && lower:
				b.WriteRune('█')
			case upper:
				b.WriteRune('▀')
			case lower:
				b.WriteRune('▄')
			default:
				b.WriteByte(' ')
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}
