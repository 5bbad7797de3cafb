package controlplane

import (
	"context"
	"fmt"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
)

// requiredQueues returns the queues that must always have a consumer.
func requiredQueues() []string { return []string{"conductor", "scheduler", "cinder-scheduler"} }

// volumeQueue has the requests for cinder-volume. Its name is the topic, the backend, and the server.
const volumeQueue = "cinder-volume." + volumeHost + "@" + cephBackend + "." + volumeHost

// withQueues adds the queues that an evacuation uses to the broker's definitions, as oslo.messaging declares them.
// Requests then wait for their services to start. Without a queue they are dropped, and the caller waits for its
// timeout.
func withQueues(definitions map[string]any) map[string]any {
	declare := func(kind string, o nova.Object) {
		o["vhost"] = "/"
		o["arguments"] = nova.Object{}
		list, _ := definitions[kind].([]nova.Object)
		definitions[kind] = append(list, o)
	}
	declareTopics := func(exchange string, queues ...string) {
		declare("exchanges", nova.Object{"name": exchange, "type": "topic", "durable": false, "auto_delete": false})
		for _, name := range queues {
			declare("queues", nova.Object{"name": name, "durable": false, "auto_delete": false})
			declare("bindings", nova.Object{"source": exchange, "destination": name, "destination_type": "queue",
				"routing_key": name})
		}
	}
	declareTopics("nova", "conductor", "scheduler")
	declareTopics("openstack", volumeQueue) // cinder's exchange
	return definitions
}

func (a *Agent) findQueue(ctx context.Context, c *spec.Config, f *component.Faults) error {
	r, err := a.newReconciler(c)
	if err != nil {
		return err
	}
	if err := r.ReadSecrets([]string{openstack.SecretQueue}); err != nil {
		return err
	}
	queues, err := r.Backlogs(ctx, requiredQueues()...)
	reportQueues(f, queues, err)
	return nil
}

func reportQueues(f *component.Faults, queues []deployment.Backlog, err error) {
	var stuck []string
	for _, q := range queues {
		switch {
		case q.Missing || q.Consumers == 0:
			stuck = append(stuck, "queue "+q.Queue+" has no consumer")
		case q.Messages > 0:
			stuck = append(stuck, fmt.Sprintf("%d messages wait in queue %s", q.Messages, q.Queue))
		}
	}
	if err != nil {
		stuck = []string{"the message queue is not responding: " + err.Error()}
	}
	if len(stuck) > 0 {
		f.Add("openstack-queue-stuck", "openstack", nil, strings.Join(stuck, "; "))
	}
}
