package operation

import (
	"roost/appliance/api"
	"roost/appliance/store"
)

// Records stores the operations of one kind.
type Records interface {
	// Tables returns the kinds of the store's records that hold them.
	Tables() []string
	// List returns all operations, in any order.
	List(*store.Tx) []api.Operation
	// Put stores an operation. It keeps the other fields of the record.
	Put(*store.Tx, api.Operation)
	// Delete removes an operation that has ended.
	Delete(tx *store.Tx, id string)
}

// Table is the [Records] of a kind that has one record of type R for each operation, under its ID.
type Table[R any] struct {
	Name  string                  // kind of the store's records
	Read  func(*R) api.Operation  // must not change the record
	Write func(*R, api.Operation) // gets an empty record for a new operation
}

// Tables implements [Records].
func (t Table[R]) Tables() []string { return []string{t.Name} }

// List implements [Records].
func (t Table[R]) List(tx *store.Tx) (list []api.Operation) {
	for _, record := range store.TableOf[R](t.Name).Scan(tx) {
		list = append(list, t.Read(record))
	}
	return list
}

// Put implements [Records].
func (t Table[R]) Put(tx *store.Tx, op api.Operation) {
	table := store.TableOf[R](t.Name)
	record := table.Get(tx, op.ID)
	if record == nil {
		record = new(R)
	}
	t.Write(record, op)
	table.PutAs(tx, op.ID, record)
}

// Delete implements [Records].
func (t Table[R]) Delete(tx *store.Tx, id string) { store.TableOf[R](t.Name).Delete(tx, id) }

// sharedTable returns the records of all kinds that have none of their own. Release 0.4 does not read them.
func sharedTable() Records {
	return Table[api.Operation]{
		Name:  "operation", // frozen: stored
		Read:  func(record *api.Operation) api.Operation { return *record },
		Write: func(record *api.Operation, op api.Operation) { *record = op },
	}
}
