package openstack

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// backlog is the state of one queue of the message broker.
type backlog struct {
	queue     string
	missing   bool
	messages  int // ready, not yet delivered
	consumers int
}

// requiredQueues returns the queues that must always have a consumer.
func requiredQueues() []string { return []string{"conductor", "scheduler", "cinder-scheduler"} }

// serviceDownTime is the age of its last heartbeat at which nova counts a service as down. A heartbeat that is lost in
// a move of the control plane blocks the next for the RPC timeout of 60 s, which is also nova's default for this. An
// evacuation does not wait for it, but forces the fenced host down.
const serviceDownTime = 2 * time.Minute

// reconnects makes a service retry its connection to the broker every few seconds, instead of backing off to 30.
func reconnects() section {
	return section{"oslo_messaging_rabbit", []string{"rabbit_interval_max", "1"}}
}

// withNovaQueues adds the queues of nova's conductor and scheduler to the broker's definitions, as oslo.messaging
// declares them. Requests then wait for these services to start. Without a queue they are dropped, and the caller
// waits for its timeout.
func withNovaQueues(definitions map[string]any) map[string]any {
	declare := func(kind string, o object) {
		o["vhost"], o["arguments"] = "/", object{}
		list, _ := definitions[kind].([]object)
		definitions[kind] = append(list, o)
	}
	declare("exchanges", object{"name": "nova", "type": "topic", "durable": false, "auto_delete": false})
	for _, name := range []string{"conductor", "scheduler"} {
		declare("queues", object{"name": name, "durable": false, "auto_delete": false})
		declare("bindings", object{"source": "nova", "destination": name, "destination_type": "queue",
			"routing_key": name})
	}
	return definitions
}

func (h *Controller) findQueue(ctx context.Context, c *spec.Config, f *component.Faults) error {
	b, err := h.newReconciler(c)
	if err != nil {
		return err
	}
	if err := b.readSecrets([]string{secretQueue}); err != nil {
		return err
	}
	queues, err := b.backlogs(ctx, requiredQueues()...)
	reportQueues(f, queues, err)
	return nil
}

func reportQueues(f *component.Faults, queues []backlog, err error) {
	var stuck []string
	for _, q := range queues {
		switch {
		case q.missing || q.consumers == 0:
			stuck = append(stuck, "queue "+q.queue+" has no consumer")
		case q.messages > 0:
			stuck = append(stuck, fmt.Sprintf("%d messages wait in queue %s", q.messages, q.queue))
		}
	}
	if err != nil {
		stuck = []string{"the message queue is not responding: " + err.Error()}
	}
	if len(stuck) > 0 {
		f.Add("openstack-queue-stuck", "openstack", nil, strings.Join(stuck, "; "))
	}
}

// takeRequests returns nil if the nova-compute of each host is connected to the broker. Nova's own state lags by
// [serviceDownTime], and the broker drops a request for a host that has not connected since the broker's start.
func (b *reconciler) takeRequests(ctx context.Context, hosts ...string) error {
	var names []string
	for _, host := range hosts {
		names = append(names, "compute."+host)
	}
	queues, err := b.backlogs(ctx, names...)
	if err != nil {
		return fmt.Errorf("the message queue is not responding: %w", err)
	}
	for i, q := range queues {
		if q.consumers == 0 {
			return fmt.Errorf("nova-compute on %s does not take requests yet", hosts[i])
		}
	}
	return nil
}

// requestsStep returns the step that waits, once after each start of nova-compute, until that takes requests.
func (h *Compute) requestsStep(b *computeReconciler) component.Step {
	return component.Step{Name: "requests", Limit: 3 * time.Minute, Check: func(ctx context.Context) error {
		started, err := b.Machine.UnitStarted(ctx, unitCompute)
		if err != nil {
			return err
		}
		h.mu.Lock()
		known := !started.IsZero() && started.Equal(h.serving)
		h.mu.Unlock()
		if !known {
			if err := b.takeRequests(ctx, b.node); err != nil {
				return err
			}
		}
		if b.cloud == nil && !h.cordoned() { // its compute service is never disabled
			h.setResumed()
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.serving = started
		return nil
	}}
}

// backlogs queries the broker for its queues, over a connection that closes with ctx.
func (b *reconciler) backlogs(ctx context.Context, queues ...string) (list []backlog, err error) {
	if b.inspect != nil {
		return b.inspect(queues)
	}
	address := localQueue
	if b.isHypervisor() && b.cloud != nil {
		address = relayedQueue
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	dial := b.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	connection, err := amqp.DialConfig("amqp://"+address, amqp.Config{
		SASL:  []amqp.Authentication{&amqp.PlainAuth{Username: "openstack", Password: b.secrets[secretQueue]}},
		Vhost: "/",
		Dial: func(network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = conn.Close() }) // the library has no response timeout
			}
			return conn, err
		},
	})
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	for _, name := range queues {
		channel, err := connection.Channel() // a missing queue closes the channel
		if err != nil {
			return nil, err
		}
		queue, err := channel.QueueDeclarePassive(name, false, false, false, false, nil)
		refused := (*amqp.Error)(nil)
		if errors.As(err, &refused) && refused.Code == amqp.NotFound {
			list = append(list, backlog{queue: name, missing: true})
			continue
		}
		if err != nil {
			return nil, err
		}
		list = append(list, backlog{queue: name, messages: queue.Messages, consumers: queue.Consumers})
	}
	return list, nil
}
