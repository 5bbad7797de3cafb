package api

import "time"

// FullRatioPeriod is how long Ceph's full ratio stays raised after a request.
const FullRatioPeriod = time.Hour

// RaisedFullRatio is a temporary increase of Ceph's full ratio, which lets users of a full cluster delete data.
type RaisedFullRatio struct {
	Until time.Time `json:"until"` // time at which the ratio returns to its previous value
}

// InForce reports whether the ratio should be raised. A clock that was set far back ends that too. r may be nil.
func (r *RaisedFullRatio) InForce(now time.Time) bool {
	return r != nil && now.Before(r.Until) && r.Until.Sub(now) < 2*FullRatioPeriod
}
