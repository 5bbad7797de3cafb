package api

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestCodeOf(t *testing.T) {
	canceled := CodeCanceled.Errorf("cannot copy disk: %w", io.EOF)
	for name, c := range map[string]struct {
		err  error
		want Code
	}{
		"nil":             {nil, ""},
		"plain error":     {io.EOF, ""},
		"plain problem":   {NotFound.Errorf("no such host"), ""},
		"problem":         {NotFound.Errorf("no such route").WithCode(CodeNoRoute), CodeNoRoute},
		"wrapped":         {fmt.Errorf("cannot restore: %w", canceled), CodeCanceled},
		"joined":          {errors.Join(io.EOF, canceled), CodeCanceled},
		"given a kind":    {Conflict.Wrap(canceled), CodeCanceled},
		"given no code":   {Code("").Wrap(canceled), CodeCanceled},
		"given a new one": {CodeNoRoute.Wrap(canceled), CodeNoRoute},
	} {
		if got := CodeOf(c.err); got != c.want || c.want.In(c.err) != (c.want != "") {
			t.Errorf("%s: code %q, want %q", name, got, c.want)
		}
	}
	if !errors.Is(canceled, io.EOF) || canceled.Error() != "cannot copy disk: EOF" {
		t.Errorf("the code changed the error: %v", canceled)
	}
	if err := CodeCanceled.Wrap(nil); err != nil {
		t.Errorf("nil became %v", err)
	}
}
