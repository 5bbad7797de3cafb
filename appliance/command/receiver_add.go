package command

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func receiverAddCommand() *cobra.Command {
	var r api.Receiver
	var secret, authority, severity string
	var delays map[string]string
	c := &cobra.Command{
		Use:   "add NAME TYPE URL",
		Short: "Have the site tell somebody of alarms, or notice when the site is silent",
		Long: "Have the site tell somebody of alarms, or notice when the site is silent. A new receiver gets the active\n" +
			"alarms at once. A receiver of the same name is changed. TYPE is one of:\n" +
			"\n" +
			"  webhook       gets each message as JSON by POST. If there is a secret, the header\n" +
			"                Roost-Signature holds sha256= and the HMAC-SHA-256 of the body.\n" +
			"  heartbeat     is asked for URL every 5 minutes, and tells people when that ends,\n" +
			"                as services such as healthchecks.io do: a dead site cannot.\n" +
			"  mail          is a relay, smtp://HOST with STARTTLS or smtps://HOST.\n" +
			"  alertmanager  is that of Prometheus, at its base URL.\n" +
			"  snmp          gets informs of version 2c, snmp://HOST; the secret is the community.\n" +
			"  slack         is an incoming webhook of Slack, Mattermost or Rocket.Chat.\n" +
			"  ntfy          is the URL of a topic; the secret is a token.\n" +
			"\n" +
			"A new alarm is sent after a delay, so that a short fault wakes nobody: critical 10s, major 1m, minor 10m.\n" +
			"Warnings are only in the daily summary at 08:00; snmp gets them after 10m. --delay changes that.\n" +
			"Alertmanager gets every alarm at once.\n" +
			"\n" +
			"The site never shows URL and secret again, only the host in URL. If URL holds a key, write - and give it on\n" +
			"standard input, so that your shell does not keep it.",
		Example: "  roost receiver add on-call webhook https://alarms.example.org/roost --secret-file key\n" +
			"  roost receiver add office mail smtp://relay.example.org --to office@example.org\n" +
			"  roost receiver add chat slack - --delay major=0s,warning=1h < url\n" +
			"  roost receiver add watchdog heartbeat - < url",
		Args: cli.Exact(3),
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return slices.Sorted(maps.Keys(api.ReceiverTypes())), cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
	}
	format := cli.WideFlag(c)
	f := c.Flags()
	f.StringVar(&secret, "secret-file", "", "file with the secret; - is standard input")
	f.StringVar(&authority, "authority", "", "file with the certificate, PEM, of the authority that the receiver's is from, if it is no public one")
	f.StringVar(&severity, "severity", "", "the least severity to tell of: warning, minor, major or critical (default warning)")
	f.BoolVar(&r.Heartbeat, "heartbeat", false,
		"also send heartbeats, whatever happens; for webhook, alertmanager and snmp")
	f.StringToStringVar(&delays, "delay", nil,
		"how long an alarm is active before it is sent, as SEVERITY=DURATION; SEVERITY=daily for the daily summary only")
	f.StringVar(&r.User, "user", "", "as whom to sign in there, with the secret as password")
	f.StringSliceVar(&r.To, "to", nil, "addresses that a mail relay is to write to")
	f.StringVar(&r.From, "from", "", "sender of letters (default the first address of --to)")
	f.BoolVar(&r.Trap, "trap", false, "send SNMP traps, which may be lost unseen, in place of informs")
	cli.Offer(c, "severity",
		cobra.FixedCompletions([]string{"critical", "major", "minor", "warning"}, cobra.ShellCompDirectiveNoFileComp))
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		r.Name, r.Type, r.URL, r.Severity = args[0], args[1], args[2], api.Severity(severity)
		r.Delays = map[api.Severity]string{}
		for severity, delay := range delays {
			r.Delays[api.Severity(severity)] = delay
		}
		if r.URL == "-" && secret == "-" {
			return cli.Usage(c,
				errors.New("cannot read both URL and secret from standard input; give the secret in a file"))
		}
		if r.URL == "-" {
			if r.URL, err = readLine(c.InOrStdin(), "-"); err != nil {
				return err
			}
		}
		if secret != "" {
			if r.Secret, err = readLine(c.InOrStdin(), secret); err != nil {
				return err
			}
		}
		if authority != "" {
			text, err := os.ReadFile(authority)
			if err != nil {
				return fmt.Errorf("cannot read the receiver's authority: %w", err)
			}
			r.Authority = string(text)
		}
		if err := r.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		stored, err := site.SetReceiver(c.Context(), r)
		// The site decides: it accepts --heartbeat for a receiver that an earlier release stored with it.
		if api.Invalid.In(err) && r.CheckHeartbeat() != nil {
			return cli.Usage(c, err)
		}
		return printReceiver(c, *format)(stored, err)
	}
	return c
}

// readLine reads a secret of one line from a file; - is in.
func readLine(in io.Reader, path string) (string, error) {
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return "", fmt.Errorf("cannot read secret: %w", err)
		}
		defer file.Close()
		in = file
	}
	text, err := io.ReadAll(io.LimitReader(in, 64<<10))
	if err != nil {
		return "", fmt.Errorf("cannot read secret: %w", err)
	}
	line := strings.TrimRight(string(text), "\r\n")
	if line == "" {
		return "", fmt.Errorf("cannot read secret: %s is empty", path)
	}
	return line, nil
}
