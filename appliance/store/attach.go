package store

import (
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"
)

// whileOpen runs f unless etcd is stopping, and keeps etcd's database open until f returns. A read of a closed database
// panics, and etcd stops by itself on a removed member. f's context ends when etcd begins to stop, because a request
// would otherwise wait for etcd while etcd waits for f.
func whileOpen(ctx context.Context, server *etcdserver.EtcdServer, f func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	attached := make(chan struct{})
	done := make(chan struct{})
	defer close(done)
	server.GoAttach(func() {
		close(attached)
		select {
		case <-done:
		case <-server.StoppingNotify():
			cancel(rpctypes.ErrStopped)
			<-done
		}
	})
	select {
	case <-attached:
	case <-server.StoppingNotify():
		return rpctypes.ErrStopped
	}
	err := f(ctx)
	if err != nil && context.Cause(ctx) == rpctypes.ErrStopped {
		return rpctypes.ErrStopped
	}
	return err
}

// attachedKV reads only while etcd's database is open. Writes go through Raft, which stops before the database closes.
type attachedKV struct {
	clientv3.KV
	server *etcdserver.EtcdServer
}

func (kv attachedKV) Get(
	ctx context.Context, key string, opts ...clientv3.OpOption,
) (response *clientv3.GetResponse, err error) {
	err = whileOpen(ctx, kv.server, func(ctx context.Context) (err error) {
		response, err = kv.KV.Get(ctx, key, opts...)
		return err
	})
	return response, err
}
