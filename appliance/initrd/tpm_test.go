package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"roost/updater/luks"
)

// testingTPM fails its first commands, as during its self-test. The scenario firmware/tpm-fallback has a real one.
type testingTPM struct {
	bytes.Buffer
	failures int
	events   []string
}

func (d *testingTPM) Close() error { return nil }

func (d *testingTPM) Write(command []byte) (int, error) {
	const header = "\x80\x01\x00\x00\x00\x0a\x00\x00"
	if d.failures > 0 {
		d.failures--
		d.WriteString(header + "\x09\x0a") // TPM_RC_TESTING
		return len(command), nil
	}
	if i := bytes.Index(command, []byte("enter-initrd")); i >= 0 {
		d.events = append(d.events, string(command[i:]))
	}
	d.WriteString(header + "\x00\x00")
	return len(command), nil
}

func TestEnterPhaseRetries(t *testing.T) {
	for failures, wantEvents := range map[int]int{0: 1, 2: 1, 3: 0} {
		synctest.Test(t, func(t *testing.T) {
			device := &testingTPM{failures: failures}
			err := tpm{open: func() (io.ReadWriteCloser, error) { return device, nil }}.enterPhase(nil)
			if len(device.events) != wantEvents || (err == nil) != (wantEvents == 1) {
				t.Errorf("after %d failures: events %q, error %v", failures, device.events, err)
			}
			if err != nil && !strings.Contains(err.Error(), "self-test") {
				t.Errorf("the TPM's error is missing in %q", err)
			}
		})
	}
}

func TestUnsealRetries(t *testing.T) {
	refused := fmt.Errorf("%w: timeout", luks.ErrRefused)
	damaged := errors.New("damaged header")
	for _, results := range [][]error{{nil}, {refused, refused, nil}, {refused, refused, refused}, {damaged}} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			err := unseal(t.Context(), func(context.Context) error {
				calls++
				return results[calls-1]
			})
			if calls != len(results) || err != results[calls-1] {
				t.Errorf("%v: got %v after %d calls", results, err, calls)
			}
		})
	}
}
