package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Verify runs roost site verify, and compares its results with want, which has a status for each "HOST CHECK". The exit
// status must match the results, and each failure must have a remedy.
func (s *Site) Verify(
	ctx context.Context, want map[string]api.CheckStatus, flags ...string,
) (*api.Verification, error) {
	var v api.Verification
	var out bytes.Buffer
	cmd := s.Command(ctx, append([]string{"site", "verify", "-o", "json"}, flags...)...)
	cmd.Stdout = &out
	cmd.Stderr = s.Output()
	exit := s.Run(cmd)
	if err := json.Unmarshal(out.Bytes(), &v); err != nil || v.State != api.Done {
		return &v, fmt.Errorf("the verification is incomplete: %w", errors.Join(exit, err))
	}
	var faults []error
	status := 0
	for _, r := range v.Results {
		fmt.Fprintf(s.Out, "      %s %s %s: %s\n", r.Name, r.Check, r.Status, r.Detail)
		if r.Status != api.CheckFailed {
			continue
		}
		status = 4
		if r.Remedy == "" {
			faults = append(faults, fmt.Errorf("%s of %s has no remedy", r.Check, r.Name))
		}
	}
	if cmd.ProcessState.ExitCode() != status {
		faults = append(faults, fmt.Errorf("got %s, want the status %d", cmd.ProcessState, status))
	}
	for key, status := range want {
		if !slices.ContainsFunc(v.Results, func(r api.CheckResult) bool {
			return r.Name+" "+r.Check == key && r.Status == status
		}) {
			faults = append(faults, fmt.Errorf("%s is not %s", key, status))
		}
	}
	return &v, errors.Join(faults...)
}

// CheckLatency runs roost site verify, and checks that the latency check of a host has a text.
func (s *Site) CheckLatency(ctx context.Context, host, want string) error {
	v, err := s.Verify(ctx, nil)
	if err == nil && !slices.ContainsFunc(v.Results, func(r api.CheckResult) bool {
		return r.Name == host && r.Check == "latency" && strings.Contains(r.Detail, want)
	}) {
		err = fmt.Errorf("the latency check of %s does not report %q", host, want)
	}
	return err
}
