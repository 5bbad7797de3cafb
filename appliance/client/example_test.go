package client_test

import (
	"context"
	"log"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
)

// A program reads a host with the file that roost operator add has written.
func ExampleOpen() {
	site, err := client.Open("./deploy.json")
	if err != nil {
		log.Print(err)
		return
	}
	defer site.Close()
	switch host, err := site.Host(context.Background(), "worker-0"); {
	case api.NotFound.In(err):
		log.Print("the site has no such host")
	case err != nil:
		log.Print(err)
	default:
		log.Print(host.Availability)
	}
}

// A program on a host raises an alarm, which ends by itself when the program does not raise it again the next night.
func ExampleLocal_Notify() {
	_, err := client.Local{}.Notify(context.Background(), api.Notice{
		Verb: api.Raise, Name: "backup-failed", Text: "the backup ended with status 3", Severity: api.Minor,
		Remedy: "Look whether the target has space.", Expires: 25 * time.Hour,
	})
	if err != nil {
		log.Print(err)
	}
}
