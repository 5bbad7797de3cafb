package dhcp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"roost/pxe/lease"
)

// Mode is the server's DHCP role on an interface.
type Mode string

// Modes.
const (
	Off   Mode = "off"   // no DHCP; another server's boot options point to this one
	Own   Mode = "own"   // full DHCP server: addresses and boot options
	Proxy Mode = "proxy" // proxyDHCP: boot options only; a foreign server assigns addresses
)

// Ports of the protocol.
const (
	ServerPort = 67
	ClientPort = 68
	BINLPort   = 4011
)

// Subnet is a network in which the server assigns addresses.
type Subnet struct {
	Prefix netip.Prefix
	Range  int // index of its range in the lease store
	Router netip.Addr
	DNS    []netip.Addr
	NTP    []netip.Addr
	Domain string
}

// Boot is the reply to a booting client: a TFTP file name or a URL, depending on its Method, or a refusal.
type Boot struct {
	File    string // file name of at most 127 bytes
	Refused string // reason for a refusal; no reply is sent, so the firmware tries its next boot option

	FromDisk bool // with Refused: the client is expected to boot from its disk
}

// Step is an event in a client's DHCP exchange.
type Step string

// Steps, in the order of a successful boot.
const (
	Discovered Step = "discover" // DISCOVER received
	Refused    Step = "refused"  // no reply; see the reason
	FromDisk   Step = "disk"     // no reply because it should boot from disk; see the reason
	Exhausted  Step = "exhausted"
	Offering   Step = "offer"   // offer sent; in Proxy mode without an address
	Requested  Step = "request" // Proxy mode: it requests Client.Address from the foreign server
	Acked      Step = "ack"     // Client.Address is leased to it
	Naked      Step = "nak"     // its requested address was rejected
	// Client.Address is in use, as detected by the client or by the server's probe; see the reason
	Declined Step = "decline"
	Binl     Step = "binl" // reply sent on port 4011
)

// Authority defines how a server in Own mode coexists with a foreign DHCP server on the same link.
type Authority int

// Levels of authority.
const (
	Shared        Authority = iota // a foreign server may be present: answer only boot requests and [Config].Owns
	Authoritative                  // no foreign server: answer every client, and NAK requests for unknown addresses
)

// Config configures an Engine. Its functions must not block.
type Config struct {
	Interface string
	Mode      Mode
	Server    netip.Addr // server address on the interface: option 54, siaddr, boot server
	Subnets   []Subnet   // subnets for Own: the on-link network first, then those behind relays
	Leases    *lease.Store
	Lease     time.Duration // lease time for installed hosts; 0 = 10 min
	BootLease time.Duration // lease time for firmware and initrd, which do not renew; 0 = 5 min
	Client    uint16        // port that clients listen on; 0 = 68
	Relay     uint16        // port that relays listen on; 0 = 67
	Decide    func(Client) Boot
	Observe   func(Step, Client, string) // the last argument is the reason for a refusal
	Authority func() Authority           // current authority on the interface; nil = Authoritative
	// Owns reports whether a client is served on a Shared link. leased is the address of its latest lease from this
	// server, or zero. If Owns is nil, no client is.
	Owns func(mac net.HardwareAddr, leased netip.Addr) bool
	// InUse checks whether another machine uses an address; see [Detector]. If nil, addresses are offered unchecked.
	InUse func(client net.HardwareAddr, a netip.Addr, done func(by string))
	Log   *slog.Logger
}

// Engine computes the replies to DHCP packets. It is safe for concurrent use.
type Engine struct {
	config   Config
	messages sync.Pool // *message, pooled because it is large
}

// New returns an engine. Zero values of config are filled in.
func New(config Config) *Engine {
	if config.Lease == 0 {
		config.Lease = 10 * time.Minute
	}
	if config.BootLease == 0 {
		config.BootLease = 5 * time.Minute
	}
	if config.Client == 0 {
		config.Client = ClientPort
	}
	if config.Relay == 0 {
		config.Relay = ServerPort
	}
	if config.Authority == nil {
		config.Authority = func() Authority { return Authoritative }
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Engine{config: config}
}

// Reply is a datagram to send.
type Reply struct {
	Payload []byte
	To      netip.AddrPort
}

// transaction is the state of handling one packet that DHCPv4 and DHCPv6 have in common.
type transaction struct {
	*Engine
	now    time.Time
	key    lease.Key
	client Client
	subnet *Subnet
	boot   Boot
}

// exchange is the state of handling one DHCPv4 packet.
type exchange struct {
	transaction
	m      *message
	from   netip.AddrPort
	server netip.Addr // identifier shown to the client
	send   func(Reply)
}

// Answer handles a datagram received on port 67, or on port 4011 if binl is set. from is the sender. For a broadcast
// to port 67 its address must be unspecified, because the client is then on-link whatever its address. send is called
// at most once: immediately, or from the lease store's goroutine when the lease is durable. The datagram may be reused
// after Answer returns. Answer returns an error for a malformed packet, but not for one that needs no reply.
func (e *Engine) Answer(now time.Time, datagram []byte, from netip.AddrPort, binl bool, send func(Reply)) error {
	m, ok := e.messages.Get().(*message)
	if !ok {
		m = new(message)
	}
	defer e.messages.Put(m)
	if err := m.parse(datagram); err != nil {
		return err
	}
	x := &exchange{
		transaction: transaction{Engine: e, now: now, key: m.key()},
		m:           m, from: from, server: e.config.Server, send: send,
	}
	if string(m.options[optionClient]) == probeClient(e.config.Server) {
		return nil // our own probe, which the kernel loops back
	}
	if x.key == "" {
		return errors.New("packet has neither an Ethernet address nor a client identifier")
	}
	x.client = m.client(e.config.Interface)
	switch {
	case binl:
		x.binl()
	case e.config.Mode == Proxy:
		x.proxy()
	case e.config.Mode == Own:
		x.own()
	}
	return nil
}

// decide calls Config.Decide for a booting client, and reports whether to reply.
func (x *transaction) decide() bool {
	if x.client.Method == "" {
		return true
	}
	x.boot = x.config.Decide(x.client)
	switch {
	case x.boot.FromDisk:
		x.config.Observe(FromDisk, x.client, x.boot.Refused)
	case x.boot.Refused != "":
		x.config.Observe(Refused, x.client, x.boot.Refused)
	}
	return x.boot.Refused == ""
}

func (x *transaction) observe(step Step) {
	if x.client.Method != "" || step == Naked || step == Declined || step == Exhausted {
		x.config.Observe(step, x.client, "")
	}
}

// binl answers a boot server request (PXE 2.1 §2.2.4): the client has an address and requests only the boot file.
func (x *exchange) binl() {
	if (x.m.kind != typeRequest && x.m.kind != typeInform) || x.client.Method == "" || x.config.Mode == Off {
		return
	}
	x.client.Address = x.m.ciaddr
	if !x.m.ciaddr.IsValid() {
		x.client.Address = address(x.m.options[optionAddress])
	}
	if !x.decide() {
		return
	}
	w := x.reply(typeAck, netip.Addr{}, x.m.ciaddr)
	x.bootOptions(w)
	to := x.from // firmware sends from and listens on port 4011; older ROMs use 68
	if !to.Addr().IsValid() || to.Addr().IsUnspecified() {
		to = netip.AddrPortFrom(broadcast, to.Port())
	}
	x.observe(Binl)
	x.send(Reply{Payload: x.finish(w), To: to})
}

// proxy answers DISCOVER without an address, and only observes other packets on port 67. TFTP and HTTP later identify
// the client by the address that it requests from the foreign server.
func (x *exchange) proxy() {
	if x.client.Method == "" {
		return
	}
	switch x.m.kind {
	case typeRequest:
		x.client.Address = address(x.m.options[optionAddress])
		if !x.client.Address.IsValid() {
			x.client.Address = x.m.ciaddr
		}
		x.observe(Requested)
	case typeDiscover:
		x.observe(Discovered)
		if !x.decide() {
			return
		}
		w := x.reply(typeOffer, netip.Addr{}, netip.Addr{})
		x.bootOptions(w)
		x.observe(Offering)
		x.send(Reply{Payload: x.finish(w), To: x.destination(netip.Addr{}, false)})
	}
}

// own handles a packet in Own mode (RFC 2131 §4.3).
func (x *exchange) own() {
	if over := address(x.m.relay(relayServer)); over.IsValid() {
		x.server = over
	}
	x.subnet = x.choose()
	if x.subnet == nil {
		return // relayed from an unknown network
	}
	if !x.served() {
		return
	}
	switch x.m.kind {
	case typeDiscover:
		x.discover()
	case typeRequest:
		x.request()
	case typeDecline:
		x.decline()
	case typeRelease:
		if x.forThisServer() {
			x.config.Leases.Release(x.now, x.subnet.Range, x.m.ciaddr, x.key)
		}
	case typeInform:
		x.inform()
	}
}

// choose selects the client's subnet by link selection, then by relay address, and defaults to the on-link network. A
// client that has an address bypasses its relay, so its address determines the subnet (RFC 2131 §4.3.2).
func (x *exchange) choose() *Subnet {
	if link := address(x.m.relay(relayLink)); link.IsValid() {
		return x.network(link)
	}
	if x.m.giaddr.IsValid() {
		return x.network(x.m.giaddr)
	}
	if x.m.ciaddr.IsValid() && x.from.Addr() == x.m.ciaddr {
		if behind := x.network(x.m.ciaddr); behind != nil {
			return behind
		}
	}
	return x.network(x.config.Server)
}

// network returns the configured subnet that contains an address, or nil.
func (x *exchange) network(addr netip.Addr) *Subnet {
	for i := range x.config.Subnets {
		if x.config.Subnets[i].Prefix.Contains(addr) {
			return &x.config.Subnets[i]
		}
	}
	return nil
}

// forThisServer reports whether option 54 identifies this server.
func (x *exchange) forThisServer() bool { return address(x.m.options[optionServer]) == x.server }

func (x *exchange) discover() {
	x.observe(Discovered)
	if !x.decide() {
		return
	}
	got, ok := x.config.Leases.Offer(x.now, x.subnet.Range, x.key, address(x.m.options[optionAddress]))
	if !ok {
		x.observe(Exhausted)
		return
	}
	x.client.Address = got
	w := x.reply(typeOffer, got, netip.Addr{})
	x.leaseOptions(w)
	x.networkOptions(w)
	x.bootOptions(w)
	reply := Reply{Payload: x.finish(w), To: x.destination(netip.Addr{}, false)}
	if l, _ := x.config.Leases.Known(x.subnet.Range, x.key); x.config.InUse == nil || l.State == lease.Bound {
		x.observe(Offering)
		x.send(reply)
		return
	}
	later := *x
	later.m = nil // the datagram may be reused by then
	later.offer(reply, maxInUse)
}

// maxInUse limits the address conflicts that one DISCOVER may encounter. The next DISCOVER continues after them.
const maxInUse = 32

// offer sends an offer if its address is free. Otherwise it quarantines the address, as for a DECLINE, and tries
// another.
func (x *exchange) offer(reply Reply, tries int) {
	x.config.InUse(x.client.MAC, x.client.Address, func(by string) {
		if by == "" {
			x.observe(Offering)
			x.send(reply)
			return
		}
		x.config.Leases.Decline(x.now, x.subnet.Range, x.client.Address, x.key)
		x.config.Observe(Declined, x.client, fmt.Sprintf("%s is in use by %s", x.client.Address, by))
		if tries == 1 {
			return
		}
		next, ok := x.config.Leases.Offer(x.now, x.subnet.Range, x.key, netip.Addr{})
		if !ok {
			x.observe(Exhausted)
			return
		}
		x.client.Address = next
		put(reply.Payload[16:], next)
		x.offer(reply, tries-1)
	})
}

func (x *exchange) request() {
	want := address(x.m.options[optionAddress])
	if x.m.options[optionServer] != nil { // SELECTING
		if !x.forThisServer() {
			x.config.Leases.Withdraw(x.now, x.subnet.Range, x.key)
			return
		}
		if !want.IsValid() || !x.decide() {
			return
		}
	} else if x.m.ciaddr.IsValid() { // RENEWING or REBINDING
		want = x.m.ciaddr
	} else if !want.IsValid() {
		return
	}
	if x.config.Authority() == Shared && x.m.options[optionServer] == nil && want != x.leased() {
		return // the foreign server may have assigned it
	}
	x.client.Address = want
	if !x.subnet.Prefix.Contains(want) {
		x.nak()
		return
	}
	w := x.reply(typeAck, want, x.m.ciaddr)
	x.leaseOptions(w)
	x.networkOptions(w)
	x.bootOptions(w)
	reply := Reply{Payload: x.finish(w), To: x.destination(x.m.ciaddr, false)}
	leases := x.config.Leases
	bound := lease.Lease{Address: want, Key: x.key, Until: x.now.Add(x.length()), Host: x.m.host()}
	client := x.client
	config := x.config
	send := x.send
	err := leases.Bind(x.now, x.subnet.Range, bound, func(err error) {
		if err != nil {
			return // the store logs the error, and the client retries
		}
		if client.Method != "" {
			config.Observe(Acked, client, "")
		}
		send(reply)
	})
	if err != nil {
		x.nak()
	}
}

// served reports whether this server is responsible for the client. An earlier lease is not enough: a client that got
// one while the foreign server was down must return to that server.
func (x *transaction) served() bool {
	if x.config.Authority() == Authoritative || x.client.Method != "" {
		return true
	}
	return x.config.Owns != nil && x.config.Owns(x.client.MAC, x.leased())
}

// leased returns the address of the client's latest lease from this server, even if it has expired, or zero.
func (x *transaction) leased() netip.Addr {
	if l, ok := x.config.Leases.Known(x.subnet.Range, x.key); ok && l.State != lease.Offered {
		return l.Address
	}
	return netip.Addr{}
}

func (x *exchange) nak() {
	w := x.reply(typeNak, netip.Addr{}, netip.Addr{})
	if x.m.giaddr.IsValid() {
		w.b[10] |= flagBroadcast >> 8 // RFC 2131 §4.3.2: the relay must not unicast to an address that is refused
	}
	x.observe(Naked)
	x.send(Reply{Payload: x.finish(w), To: x.destination(netip.Addr{}, true)})
}

func (x *exchange) decline() {
	x.client.Address = address(x.m.options[optionAddress])
	if x.forThisServer() && x.config.Leases.Decline(x.now, x.subnet.Range, x.client.Address, x.key) {
		x.observe(Declined)
	}
}

// inform sends configuration options to a client that already has an address. The reply must not contain a lease (RFC
// 2131 §4.3.5).
func (x *exchange) inform() {
	if !x.m.ciaddr.IsValid() || !x.decide() {
		return
	}
	w := x.reply(typeAck, netip.Addr{}, x.m.ciaddr)
	x.networkOptions(w)
	x.bootOptions(w)
	x.send(Reply{Payload: x.finish(w), To: x.destination(x.m.ciaddr, false)})
}

// length returns the client's lease time. Boot leases are short, to free the addresses of machines that boot only
// once.
func (x *transaction) length() time.Duration {
	if x.client.Method != "" {
		return x.config.BootLease
	}
	return x.config.Lease
}

var broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// destination follows RFC 2131 §4.1 with one exception: a reply to a client without an address is always broadcast,
// even without the broadcast flag, because every client can receive a broadcast.
func (x *exchange) destination(ciaddr netip.Addr, nak bool) netip.AddrPort {
	switch {
	case x.m.giaddr.IsValid() && x.m.relay(relaySourcePort) != nil && x.from.Port() != 0:
		return netip.AddrPortFrom(x.m.giaddr, x.from.Port())
	case x.m.giaddr.IsValid():
		return netip.AddrPortFrom(x.m.giaddr, x.config.Relay)
	case ciaddr.IsValid() && !nak:
		return netip.AddrPortFrom(ciaddr, x.config.Client)
	}
	return netip.AddrPortFrom(broadcast, x.config.Client)
}

// reply starts a reply with the header, message type, server identifier and echoed options.
func (x *exchange) reply(kind byte, yiaddr, ciaddr netip.Addr) *writer {
	w := &writer{b: make([]byte, headerSize, 576), limit: 548}
	if maximum := x.m.options[optionMaximum]; len(maximum) == 2 {
		// The option is the size of the IP datagram, as all firmware interprets it. 1472 is the limit on Ethernet.
		w.limit = min(max(int(binary.BigEndian.Uint16(maximum))-28, 548), 1472)
	}
	w.limit -= len(x.m.options[optionRelay]) + 2 + 1
	b := w.b
	copy(b, x.m.data[:12]) // op, htype, hlen, hops, xid, secs, flags
	b[0] = 2
	b[3] = 0
	b[8] = 0
	b[9] = 0
	copy(b[24:44], x.m.data[24:44]) // giaddr, chaddr
	put(b[12:], ciaddr)
	put(b[16:], yiaddr)
	copy(b[236:], "\x63\x82\x53\x63")
	w.option(optionType, kind)
	w.addresses(optionServer, x.server)
	if id := x.m.options[optionClient]; id != nil {
		w.option(optionClient, id...) // RFC 6842
	}
	if id := x.m.options[optionUUID]; id != nil {
		w.option(optionUUID, id...)
	}
	return w
}

func put(b []byte, a netip.Addr) {
	if a.Is4() {
		four := a.As4()
		copy(b, four[:])
	}
}

func (x *exchange) leaseOptions(w *writer) {
	seconds := uint32(x.length() / time.Second)
	w.seconds(optionLease, seconds)
	w.seconds(optionRenew, seconds/2)
	w.seconds(optionRebind, seconds/8*7)
}

func (x *exchange) networkOptions(w *writer) {
	mask := uint32(0xffffffff) << (32 - x.subnet.Prefix.Bits())
	w.seconds(optionMask, mask)
	w.addresses(optionRouter, x.subnet.Router)
	w.addresses(optionDNS, x.subnet.DNS...)
	w.addresses(optionNTP, x.subnet.NTP...)
	w.text(optionDomain, x.subnet.Domain)
}

// bootOptions writes the boot file to every field in which some client expects it.
func (x *exchange) bootOptions(w *writer) {
	if x.boot.File == "" {
		return
	}
	put(w.b[20:], x.config.Server)      // siaddr
	copy(w.b[108:235], x.boot.File)     // file, NUL-terminated; U-Boot reads nothing else
	nul := []byte(x.boot.File + "\x00") // without a NUL in option 67, EDK2 overwrites the next option with one
	switch x.client.Method {
	case Initrd:
		w.text(optionClass, classRoost)
		nul = nul[:len(nul)-1]
	case HTTP:
		w.text(optionClass, classHTTP)
		nul = nul[:len(nul)-1]
	default:
		w.text(optionClass, classPXE)
		w.option(optionVendor, 6, 1, 8, 255) // boot the named file without discovery (PXE 2.1 table 2-3)
		w.text(optionTFTPServer, x.config.Server.String())
		if x.client.Method == IPXE || x.client.Method == IPXEUEFI {
			w.option(optionIPXE, 176, 1, 1) // no-pxedhcp: saves the wait for a proxy
		}
	}
	w.option(optionBootFile, nul...)
	if len(w.b) < w.limit {
		w.b = append(w.b, optionPad) // space for that NUL if the value must not include one
	}
}

// finish completes the reply: relay information last (RFC 3046 §2.1), End, and padding to the size BOOTP relays
// expect.
func (x *exchange) finish(w *writer) []byte {
	if relay := x.m.options[optionRelay]; len(relay) > 0 && len(relay) <= 255 {
		w.b = append(append(w.b, optionRelay, byte(len(relay))), relay...)
	}
	w.b = append(w.b, optionEnd)
	if short := 300 - len(w.b); short > 0 {
		w.b = append(w.b, make([]byte, short)...)
	}
	return w.b
}
