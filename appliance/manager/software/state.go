package software

import (
	"fmt"

	"roost/images/durable"
	"roost/updater"
)

// ReadState reads the update engine's journal without an engine.
func ReadState(read func(name string) ([]byte, error)) (state updater.State, err error) {
	if _, err := durable.ReadJSON(read, "update.json", &state); err != nil {
		return state, fmt.Errorf("cannot read the update journal: %w", err)
	}
	return state, nil
}
