package depot

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestUploadEndsWithItsRequest cancels a request between two reads of a body that keeps coming.
func TestUploadEndsWithItsRequest(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request := httptest.NewRequestWithContext(ctx, http.MethodPatch, "/", strings.NewReader("ab"))
	body := (&Registry{}).timedBody(httptest.NewRecorder(), request)
	one := make([]byte, 1)
	if _, err := body.Read(one); err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := body.Read(one); !errors.Is(err, context.Canceled) {
		t.Errorf("the next read: %v", err)
	}
}
