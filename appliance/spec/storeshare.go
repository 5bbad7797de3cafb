package spec

import "fmt"

// Limits of [Kubernetes].StoreShare, in bytes. The maximum is etcd's default quota.
const (
	DefaultStoreShare = 320 << 20
	maxStoreShare     = 2 << 30
)

// RaisedStoreShare returns Kubernetes' share of the store in bytes, or 0 if that is the default. k may be nil.
func (k *Kubernetes) RaisedStoreShare() int64 {
	if k == nil || parseSize(k.StoreShare) <= DefaultStoreShare {
		return 0
	}
	return parseSize(k.StoreShare)
}

func (k Kubernetes) validateStoreShare() error {
	if size := parseSize(k.StoreShare); k.StoreShare != "" && (size < DefaultStoreShare || size > maxStoreShare) {
		return fmt.Errorf("cannot use storeShare %q of Kubernetes: want whole MiB or GiB from 320MiB to 2GiB, "+
			"such as 1GiB", k.StoreShare)
	}
	return nil
}
