package client

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// OSDMap is the output of ceph osd dump.
type OSDMap struct {
	Epoch        int               `json:"epoch"`
	CrushVersion int               `json:"crush_version"`
	Flags        string            `json:"flags"`               // flags, separated by commas
	Release      string            `json:"require_osd_release"` // name of the oldest version that may join
	FullRatio    float64           `json:"full_ratio"`
	OSDs         []OSD             `json:"osds"`
	Downs        []DownStamp       `json:"osd_xinfo"`
	Pools        []Pool            `json:"pools"`
	Ranges       map[string]string `json:"range_blocklist"` // expiry times, by address range
	Remapped     []ActingSet       `json:"pg_temp"`
}

// HasNoout reports whether the entire cluster has the flag noout.
func (m *OSDMap) HasNoout() bool { return slices.Contains(strings.Split(m.Flags, ","), "noout") }

// ActingSet lists the OSDs that serve a placement group until its data has moved.
type ActingSet struct {
	ID   string `json:"pgid"` // POOL.NUMBER
	OSDs []int  `json:"osds"`
}

// OSD is an entry of the OSD map.
type OSD struct {
	ID   int    `json:"osd"`
	UUID string `json:"uuid"`
	Up   int    `json:"up"`
	In   int    `json:"in"`

	UpFrom  int      `json:"up_from"` // epoch of its last boot
	State   []string `json:"state"`
	Address string   `json:"public_addr"`

	Public addressVector `json:"public_addrs"`
}

// IP returns the address from which the OSD last booted.
func (m OSD) IP() netip.Addr {
	address, _ := ParseAddress(m.Address)
	return address
}

// IsNew reports whether the OSD is in, but has never booted.
func (m OSD) IsNew() bool { return m.In == 1 && slices.Contains(m.State, "new") }

// HasNoout reports whether the OSD has the flag noout.
func (m OSD) HasNoout() bool { return slices.Contains(m.State, "noout") }

// HasNodown reports whether the OSD has the flag nodown.
func (m OSD) HasNodown() bool { return slices.Contains(m.State, "nodown") }

// addressVector has the addresses of a daemon or a client.
type addressVector struct {
	Addresses []TypedAddress `json:"addrvec"`
}

// TypedAddress is an address with its protocol.
type TypedAddress struct {
	Type    string `json:"type"` // v1, v2, any or none
	Address string `json:"addr"`
}

// IsLegacy reports whether an address belongs to msgr1. Its type is none if a client did not know its own address when
// it connected, as with the kernel's.
func (a TypedAddress) IsLegacy() bool { return a.Type != "v2" && a.Type != "any" }

// ParseAddress returns the IP address in one of Ceph's addresses, such as v2:10.0.0.2:6800/17 or [fd00::2]:0/128, and
// the number after the slash: a nonce, or the length of a range. The address is invalid if there is none.
func ParseAddress(text string) (address netip.Addr, suffix string) {
	text, suffix, _ = strings.Cut(text, "/")
	for _, prefix := range []string{"v1:", "v2:", "any:", "cidr:"} {
		text = strings.TrimPrefix(text, prefix)
	}
	with, _ := netip.ParseAddrPort(text)
	return with.Addr(), suffix
}

// Pool is the observed state of a pool.
type Pool struct {
	ID           int                       `json:"pool"`
	Name         string                    `json:"pool_name"`
	Type         int                       `json:"type"`
	Rule         int                       `json:"crush_rule"`
	Groups       int                       `json:"pg_num"`
	Size         int                       `json:"size"`
	MinSize      int                       `json:"min_size"`
	Applications map[string]map[string]any `json:"application_metadata"`
}

// Erasure is the type of an erasure-coded pool (pg_pool_t in src/osd/osd_types.h).
const Erasure = 3

// ReplicatedPools returns the replicated pools. Users may also have created erasure-coded ones.
func (c *Status) ReplicatedPools() []Pool {
	return slices.DeleteFunc(slices.Clone(c.Pools), func(p Pool) bool { return p.Type == Erasure })
}

// IsUnused reports whether no OSD has ever booted, so that no client can depend on the cluster.
func (c *Status) IsUnused() bool {
	return !slices.ContainsFunc(c.OSDs, func(m OSD) bool { return m.UpFrom > 0 })
}

// StampLayout is the format of times in the OSD map.
const StampLayout = "2006-01-02T15:04:05.999999-0700"

// BlocklistedUntil returns the time at which the range entry for a single address expires; zero if there is none.
func (c *Status) BlocklistedUntil(address netip.Addr) time.Time {
	for entry, stamp := range c.Ranges {
		if a, bits := ParseAddress(entry); a == address && bits == strconv.Itoa(address.BitLen()) {
			until, _ := time.Parse(StampLayout, stamp)
			return until
		}
	}
	return time.Time{}
}

// DownStamp is the time when an OSD last went down, by the monitor's clock.
type DownStamp struct {
	ID    int    `json:"osd"`
	Stamp string `json:"down_stamp"` // 0.000000: never
}

// isRecent reports whether the placement group states may predate the OSD going down: the manager summarizes OSD
// reports every 5 s, and sends the summary to the monitor as often. The clocks may differ slightly.
func (d DownStamp) isRecent(now time.Time) bool {
	at, err := time.Parse(StampLayout, d.Stamp)
	age := now.Sub(at)
	return err == nil && age < 30*time.Second && age > -time.Hour
}

// JustStopped reports whether the states of the placement groups may predate an OSD going down.
func (c *Status) JustStopped(o PlacedOSD, now time.Time) bool {
	return slices.ContainsFunc(c.Downs, func(d DownStamp) bool { return d.ID == o.ID && d.isRecent(now) })
}
