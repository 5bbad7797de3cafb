package stall

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// TestTransport asks servers that answer, that do not, and that stop in the middle.
func TestTransport(t *testing.T) {
	const stall = 200 * time.Millisecond
	text := strings.Repeat("x", 3*minProgress)
	for name, test := range map[string]struct {
		serve http.HandlerFunc
		want  error
	}{
		"answers": {func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, text) }, nil},
		"slowly": {func(w http.ResponseWriter, _ *http.Request) {
			for i := range 3 { // longer than the limit in all, never at once
				time.Sleep(stall / 2)
				io.WriteString(w, text[i*minProgress:(i+1)*minProgress])
				w.(http.Flusher).Flush()
			}
		}, nil},
		"silent": {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, ErrStalled},
		"stops": {func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, text[1:])
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}, ErrStalled},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(test.serve)
			defer server.Close()
			client := http.Client{Transport: Transport(nil, stall)}
			response, err := client.Get(server.URL)
			var got []byte
			if err == nil {
				got, err = io.ReadAll(response.Body)
				err = errors.Join(err, response.Body.Close())
			}
			if !errors.Is(err, test.want) || err == nil && string(got) != text {
				t.Errorf("%d bytes, %v; want %v", len(got), err, test.want)
			}
		})
	}
}
