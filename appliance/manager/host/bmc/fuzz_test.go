package bmc

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/bougou/go-ipmi/pkg/types"

	"roost/appliance/api"
)

// constant responds to a limited number of requests with one body.
type constant struct {
	body string
	left int
}

func (c *constant) RoundTrip(*http.Request) (*http.Response, error) {
	c.left--
	if c.left < 0 {
		return nil, context.DeadlineExceeded
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(c.body))}, nil
}

func FuzzRedfish(f *testing.F) {
	f.Add(strings.ReplaceAll(`{"Members":[null,$],"Id":"SEL","Links":{"Chassis":[$]},"Status":{"Health":"Warning"},`+
		`"Thermal":$,"Fans":[{"Reading":1}],"LogServices":$,"Entries":$,"Storage":$}`, "$", `{"@odata.id":"/a"}`))
	f.Add(`{"Members@odata.nextLink":"/a"}`)
	f.Fuzz(func(t *testing.T, body string) {
		client := &redfishClient{address: "https://bmc.invalid", transport: &constant{body, 50}}
		d := &redfishDevice{client: client, verify: func(identity) error { return nil }}
		if d.findSystem(t.Context()) != nil {
			return
		}
		reading, _ := read(t.Context(), d)
		if _, err := json.Marshal(reading); err != nil {
			t.Error(err)
		}
	})
}

func FuzzLogRecord(f *testing.F) {
	f.Add([]byte("\x01\x00\x02\x00\x00\x00\x60\x20\x00\x04\x08\x03\x6f\x01\xff\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if record, err := types.ParseSEL(data); err == nil {
			if _, err := json.Marshal(clean(&api.Sensors{Events: []api.BMCEvent{eventOf(record)}})); err != nil {
				t.Error(err)
			}
		}
	})
}

func FuzzEndpoints(f *testing.F) {
	for _, seed := range []string{"a.invalid", "2001:db8::1", "ipmi://a:1/", "http://a", "https://u:p@a", "a/b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		addresses, _ := endpoints(text)
		for _, a := range addresses {
			if scheme, host, _ := strings.Cut(a, "://"); scheme == "http" || strings.ContainsAny(host, "@/?#") {
				t.Errorf("%q gives %q", text, a)
			}
		}
	})
}
