package link

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestUnknownKeyURL(t *testing.T) {
	down := &dialError{url: "https://a", err: io.EOF}
	other := &dialError{url: "https://b", err: fmt.Errorf("cannot shake hands: %w", ErrUnknownKey)}
	if got := UnknownKeyURL(fmt.Errorf("cannot reach the hub: %w", errors.Join(down, other))); got != other.url {
		t.Errorf("got %q, want %q", got, other.url)
	}
	if got := UnknownKeyURL(errors.Join(down)); got != "" {
		t.Errorf("got %q for a hub that is down", got)
	}
}
