package openstack

import "errors"

// ErrCellDown reports such a response.
var ErrCellDown = errors.New("nova cannot reach the database of its cell")
