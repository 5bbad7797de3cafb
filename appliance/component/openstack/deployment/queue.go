package deployment

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/oslo"
)

// Backlog is the state of one queue of the message broker.
type Backlog struct {
	Queue     string
	Missing   bool
	Messages  int // ready, not yet delivered
	Consumers int
}

// ServiceDownTime is the age of its last heartbeat at which nova counts a service as down. A heartbeat that is lost in
// a move of the control plane blocks the next for the RPC timeout of 60 s, which is also nova's default for this. An
// evacuation does not wait for it, but forces the fenced host down.
const ServiceDownTime = 2 * time.Minute

// Reconnects makes a service retry its connection to the broker every few seconds, instead of backing off to 30.
func Reconnects() oslo.Section {
	return oslo.NewSection("oslo_messaging_rabbit", "rabbit_interval_max", "1")
}

// TakeRequests returns nil if the nova-compute of each host is connected to the broker. Nova's own state lags by
// [ServiceDownTime], and the broker drops a request for a host that has not connected since the broker's start.
func (r *Reconciler) TakeRequests(ctx context.Context, hosts ...string) error {
	var names []string
	for _, host := range hosts {
		names = append(names, "compute."+host)
	}
	queues, err := r.Backlogs(ctx, names...)
	if err != nil {
		return fmt.Errorf("the message queue is not responding: %w", err)
	}
	for i, q := range queues {
		if q.Consumers == 0 {
			return fmt.Errorf("nova-compute on %s does not take requests yet", hosts[i])
		}
	}
	return nil
}

// Backlogs queries the broker for its queues, over a connection that closes with ctx.
func (r *Reconciler) Backlogs(ctx context.Context, queues ...string) (list []Backlog, err error) {
	if r.InspectQueues != nil {
		return r.InspectQueues(queues)
	}
	address := LocalQueue
	if r.isHypervisor() && r.Cloud != nil {
		address = RelayedQueue
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	dial := r.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	connection, err := amqp.DialConfig("amqp://"+address, amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "openstack",
			Password: r.Secrets[openstack.SecretQueue]}},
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
			list = append(list, Backlog{Queue: name, Missing: true})
			continue
		}
		if err != nil {
			return nil, err
		}
		list = append(list, Backlog{Queue: name, Messages: queue.Messages, Consumers: queue.Consumers})
	}
	return list, nil
}

const (
	LocalQueue   = "127.0.0.1:5672"
	RelayedQueue = "127.0.0.1:5673"
)

// QueueURL returns the transport URL of the message queue.
func (p Plan) QueueURL(address string) string {
	return "rabbit://openstack:" + p.Secrets[openstack.SecretQueue] + "@" + address + "/"
}
