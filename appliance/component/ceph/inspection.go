package ceph

import (
	"context"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/spec"
)

const maxInspected = 256 << 10 // bytes of the output of one command

// Inspect returns the output of the commands with which a diagnosis of Ceph begins. The host must run a manager.
func (a *Agent) Inspect(ctx context.Context, _ *spec.Config) (files []api.InspectionFile) {
	// The last one needs a manager, and hangs without one.
	for i, command := range []client.Command{{"status"}, {"health", "detail"}, {"df"}, {"osd", "tree"}, {"osd", "df"}} {
		file := api.InspectionFile{Name: strings.Join(command, "-") + ".txt"}
		if i > 0 && files[0].Text == "" { // each command would wait for the monitors again
			file.Error = "it was skipped, because ceph status has failed"
			files = append(files, file)
			continue
		}
		text, err := a.client.Text(ctx, command)
		file.Text = text[:min(len(text), maxInspected)]
		if err != nil {
			file.Error = err.Error()
		} else if len(text) > maxInspected {
			file.Error = "its end was omitted, because it is too long"
		}
		files = append(files, file)
	}
	return files
}
