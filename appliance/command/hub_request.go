package command

import (
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/hub/hubclient"
)

func hubRequestCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "request PATH",
		Short: "Send a request to the hub's REST API",
		Long: "Send a request to the hub's REST API as you, and print the body of the response. It works through " +
			"proxies that end TLS, which a client certificate does not pass.",
		Example: "  roost hub request /metrics\n" +
			`  roost hub request /v1/sites/berlin-1/labels --method POST --data '{"set":{"ring":"1"}}'`,
		Args: cli.Exact(1),
	}
	method := c.Flags().String("method", http.MethodGet, "HTTP method")
	data := c.Flags().String("data", "", "JSON body of the request; - reads standard input, which suits secrets")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		verb := strings.ToUpper(*method)
		if !strings.HasPrefix(args[0], "/") {
			return cli.Usage(c, errors.New("cannot send request: want a path such as /v1/sites"))
		} else if *data != "" && verb == http.MethodGet {
			return cli.Usage(c, errors.New("cannot send --data with GET; add --method POST or --method PUT"))
		}
		var body io.Reader = strings.NewReader(*data)
		if *data == "-" {
			body = io.NopCloser(c.InOrStdin())
		}
		response, err := hub.Stream(c.Context(), verb, args[0], body)
		if err != nil {
			return err
		}
		defer response.Close()
		_, err = io.Copy(c.OutOrStdout(), response)
		return err
	})
	return c
}
