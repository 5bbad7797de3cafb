package client_test

import (
	"context"
	"log"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
)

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
