package e2e

import (
	"context"
	"encoding/json"
	"os"

	"roost/appliance/spec"
)

// ChangeHost changes a host's configuration as an operator does.
func (s *Site) ChangeHost(ctx context.Context, host string, change func(*spec.Config)) error {
	return edit(ctx, s, change, "host", "config", host)
}

// ChangeSite does the same for what all hosts share.
func (s *Site) ChangeSite(ctx context.Context, change func(*spec.SiteConfig)) error {
	return edit(ctx, s, change, "site", "config")
}

func edit[T any](ctx context.Context, s *Site, change func(*T), verb ...string) error {
	config := new(T)
	if err := s.Query(ctx, config, verb...); err != nil {
		return err
	}
	change(config)
	b, err := json.Marshal(config)
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.Path("config.json"), b, 0o600); err != nil {
		return err
	}
	if !s.Fixture.released { // there, a file always replaces the configuration, without a question
		verb = append(verb, "--replace", "--yes")
	}
	return s.Query(ctx, config, append(verb, "--file", s.Path("config.json"))...)
}
