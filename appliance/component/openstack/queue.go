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

func (h *Controller) findQueue(ctx context.Context, c *spec.Config, f *component.Faults) error {
	b, err := h.newReconciler(c)
	if err != nil {
		return err
	}
	if err := b.readSecrets([]string{secretQueue}); err != nil {
		return err
	}
	queues, err := b.backlogs(ctx)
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

// backlogs queries the broker for its queues, over a connection that closes with ctx.
func (b *controlReconciler) backlogs(ctx context.Context) (list []backlog, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	dial := b.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	connection, err := amqp.DialConfig("amqp://127.0.0.1:5672", amqp.Config{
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
	for _, name := range requiredQueues() {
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
