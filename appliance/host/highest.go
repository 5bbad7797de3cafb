package host

import (
	"encoding/json"

	"roost/appliance/trust"
)

// HighestEpoch returns the highest epoch that the host with this identity directory has accepted; 0 if that is unknown.
func HighestEpoch(dir trust.Dir) (epoch int64) {
	if b, err := dir.Read(epochFile); err != nil || json.Unmarshal(b, &epoch) != nil {
		return 0
	}
	return epoch
}
