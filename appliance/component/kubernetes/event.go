package kubernetes

import (
	"context"
	"time"
)

// warning is the latest problem of an object.
type warning struct {
	apiVersion, kind string // type of the object
	of               meta   // the object
	source           string // suffix of the event's name
	reason, message  string // an empty message means that there is no problem
}

// warn records a warning as an event, and again after the event expires. kubectl describe selects events by UID.
func (r *apiClient) warn(ctx context.Context, w warning, now time.Time) error {
	if w.message == "" {
		return nil
	}
	event := object{
		"apiVersion": "v1", "kind": "Event",
		"metadata": object{"name": w.of.Name + "." + w.source, "namespace": w.of.Namespace},
		"involvedObject": object{
			"apiVersion": w.apiVersion, "kind": w.kind, "name": w.of.Name, "namespace": w.of.Namespace, "uid": w.of.UID,
		},
		"type": "Warning", "reason": w.reason, "message": w.message, "source": object{"component": "roost"},
	}
	path, err := pathOf(event)
	if err != nil {
		return err
	}
	existing := struct {
		Message string `json:"message"`
		Object  meta   `json:"involvedObject"`
	}{}
	err = r.get(ctx, path, &existing)
	if err == nil && existing.Message == w.message && existing.Object.UID == w.of.UID {
		return nil
	}
	at := now.UTC().Format(time.RFC3339)
	event["firstTimestamp"], event["lastTimestamp"], event["count"] = at, at, 1
	return r.apply(ctx, event)
}
