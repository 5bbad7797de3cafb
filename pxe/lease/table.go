package lease

import (
	"container/heap"
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"
)

// Range is a pool of addresses, with the reservations of its network.
type Range struct {
	First, Last netip.Addr         // inclusive; both zero: reservations only
	Reserved    map[Key]netip.Addr // fixed addresses, which may be outside the pool
}

// maxRange bounds memory: a /12 has 2^20 addresses.
const maxRange = 1 << 20

// entry is the record of one address that is or was used.
type entry struct {
	Lease
	block     *block
	heapIndex int // -1 if not in the block's heap, as for reserved addresses
}

// block is the table of one Range. Every operation is O(log n), even for a hostile client.
type block struct {
	span        netip.Prefix // the addresses that differ from the range only in the last 32 bits
	first, size uint32
	reserved    map[Key]netip.Addr
	owner       map[netip.Addr]Key // the reverse of reserved
	byAddress   map[netip.Addr]*entry
	byKey       map[Key]*entry
	free        []uint32 // offsets of never-used addresses, unordered
	position    []int32  // index of each offset in free, or -1
	ends        byEnd    // used addresses, the one that ends first on top
}

func newBlock(r Range) (*block, error) {
	b := &block{
		reserved: r.Reserved, owner: map[netip.Addr]Key{}, byAddress: map[netip.Addr]*entry{}, byKey: map[Key]*entry{},
	}
	for key, address := range r.Reserved {
		if other, ok := b.owner[address]; ok {
			return nil, fmt.Errorf("cannot reserve %s for %s: it is reserved for %s", address, key, other)
		}
		b.owner[address] = key
	}
	if !r.First.IsValid() && !r.Last.IsValid() {
		return b, nil
	}
	if r.First.BitLen() != r.Last.BitLen() || r.Last.Less(r.First) {
		return nil, fmt.Errorf("cannot use range %s to %s: want two addresses of one family in order", r.First, r.Last)
	}
	b.span = netip.PrefixFrom(r.First, r.First.BitLen()-32)
	b.first = number(r.First)
	b.size = number(r.Last) - b.first + 1
	if b.size > maxRange || b.size == 0 || !b.span.Contains(r.Last) {
		return nil, fmt.Errorf("cannot use range %s to %s: more than %d addresses", r.First, r.Last, maxRange)
	}
	b.position = make([]int32, b.size)
	for offset := range b.size {
		b.position[offset] = -1
		if _, ok := b.owner[b.at(offset)]; !ok {
			b.position[offset] = int32(len(b.free))
			b.free = append(b.free, offset)
		}
	}
	return b, nil
}

// number returns the last 32 bits of an address.
func number(a netip.Addr) uint32 {
	raw := a.As16()
	return binary.BigEndian.Uint32(raw[12:])
}

func (b *block) at(offset uint32) netip.Addr {
	raw := b.span.Addr().As16()
	binary.BigEndian.PutUint32(raw[12:], b.first+offset)
	return netip.AddrFrom16(raw).Unmap()
}

// offset is the reverse of at. It is at least b.size for an address outside the range.
func (b *block) offset(address netip.Addr) uint32 {
	if !b.span.Contains(address) {
		return b.size
	}
	return number(address) - b.first
}

// covers reports whether the block may ever give address to key.
func (b *block) covers(address netip.Addr, key Key) bool {
	if reserved, ok := b.reserved[key]; ok {
		return reserved == address
	}
	_, reserved := b.owner[address]
	return !reserved && b.offset(address) < b.size
}

// available reports whether key may have address now.
func (b *block) available(now time.Time, address netip.Addr, key Key) bool {
	if !b.covers(address, key) {
		return false
	}
	e := b.byAddress[address]
	return e == nil || e.free(now) || (e.Key == key && e.State != Declined)
}

// free reports whether the address of e is available to any client. Declined and offered addresses expire too.
func (e *entry) free(now time.Time) bool { return e.State == Released || !now.Before(e.Until) }

// choose picks an address for key. In order of preference: its reservation, its previous address, its requested
// address, an address derived from its key (so that most machines keep their address if the table is lost), any unused
// address, and the address that has been free the longest.
func (b *block) choose(now time.Time, key Key, want netip.Addr) (netip.Addr, bool) {
	if address, ok := b.reserved[key]; ok {
		e := b.byAddress[address]
		return address, e == nil || e.State != Declined || e.free(now)
	}
	if e := b.byKey[key]; e != nil && e.State != Declined {
		return e.Address, true
	}
	if want.IsValid() && b.available(now, want, key) {
		return want, true
	}
	if len(b.free) > 0 {
		offset := hash(key) % b.size
		if b.position[offset] < 0 {
			offset = b.free[int(hash(key))%len(b.free)]
		}
		return b.at(offset), true
	}
	if len(b.ends) > 0 && b.ends[0].free(now) {
		return b.ends[0].Address, true
	}
	return netip.Addr{}, false
}

// hash is FNV-1a folded to 31 bits: stable across restarts, unlike package hash/maphash.
func hash(key Key) uint32 {
	h := uint32(2166136261)
	for i := range len(key) {
		h = (h ^ uint32(key[i])) * 16777619
	}
	return (h ^ h>>16) & 0x7fffffff
}

// set stores l as the record of its address, and releases the key's previous address.
func (b *block) set(l Lease) *entry {
	e := b.byAddress[l.Address]
	if e == nil {
		e = &entry{block: b, heapIndex: -1}
		b.byAddress[l.Address] = e
		b.unfree(l.Address)
	} else if e.Key != l.Key && b.byKey[e.Key] == e {
		delete(b.byKey, e.Key)
	}
	if old := b.byKey[l.Key]; old != nil && old != e && l.State != Declined {
		old.State = Released
		old.Until = l.Until
		b.order(old)
	}
	e.Lease = l
	if l.State == Declined {
		if b.byKey[l.Key] == e {
			delete(b.byKey, l.Key)
		}
	} else {
		b.byKey[l.Key] = e
	}
	b.order(e)
	return e
}

func (b *block) unfree(address netip.Addr) {
	offset := b.offset(address)
	if offset >= b.size || b.position[offset] < 0 {
		return
	}
	hole := b.position[offset]
	last := b.free[len(b.free)-1]
	b.free[hole] = last
	b.position[last] = hole
	b.free = b.free[:len(b.free)-1]
	b.position[offset] = -1
}

// order updates the position of e in the heap.
func (b *block) order(e *entry) {
	offset := b.offset(e.Address)
	_, reserved := b.owner[e.Address]
	switch {
	case offset >= b.size || reserved:
	case e.heapIndex < 0:
		heap.Push(&b.ends, e)
	default:
		heap.Fix(&b.ends, e.heapIndex)
	}
}

// byEnd is a heap: released addresses first, then by end.
type byEnd []*entry

func (h byEnd) Len() int { return len(h) }
func (h byEnd) Less(i, j int) bool {
	if a, b := h[i].State == Released, h[j].State == Released; a != b {
		return a
	}
	return h[i].Until.Before(h[j].Until)
}
func (h byEnd) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex = i
	h[j].heapIndex = j
}
func (h *byEnd) Push(x any) {
	e := x.(*entry)
	e.heapIndex = len(*h)
	*h = append(*h, e)
}
func (h *byEnd) Pop() any {
	old := *h
	e := old[len(old)-1]
	e.heapIndex = -1
	*h = old[:len(old)-1]
	return e
}
