package openstack

import "errors"

// ErrCellDown reports a response with the partial records that nova has while the database of a cell is down.
var ErrCellDown = errors.New("nova cannot reach the database of its cell")
