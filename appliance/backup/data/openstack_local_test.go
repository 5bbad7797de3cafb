package data

import (
	"context"
	"errors"
)

func (s *site) Revive(context.Context, string) error { return errors.ErrUnsupported }
