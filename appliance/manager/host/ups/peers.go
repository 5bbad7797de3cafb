package ups

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"

	"roost/appliance/api"
)

// Peers are the site's controllers.
type Peers struct {
	URLs      func() []string   // returns their last known URLs
	Transport http.RoundTripper // authenticates both sides, and sends each request to the controller that it names
}

// Read returns the readings of the controllers that respond.
func (p Peers) Read(ctx context.Context) []api.UPSStatus {
	urls := p.URLs()
	readings := make([]api.UPSStatus, len(urls))
	var group sync.WaitGroup
	for i, url := range urls {
		group.Go(func() { readings[i] = p.read(ctx, url) })
	}
	group.Wait()
	return slices.DeleteFunc(readings, func(u api.UPSStatus) bool { return !hasContact(u) && u.Error == "" })
}

// read returns an empty reading after a failure. The host's heartbeats report the cause.
func (p Peers) read(ctx context.Context, url string) (u api.UPSStatus) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/node/ups", nil)
	if err != nil {
		return u
	}
	response, err := p.Transport.RoundTrip(request)
	if err != nil {
		return u
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponses)) // also of an error, to keep the connection
	if err != nil || response.StatusCode != http.StatusOK || json.Unmarshal(text, &u) != nil {
		return api.UPSStatus{}
	}
	return u
}
