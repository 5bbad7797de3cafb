package dhcp

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"roost/pxe/lease"
)

// enterpriseUEFI is the enterprise number in the vendor class of UEFI firmware.
const enterpriseUEFI = 343

// exchange6 is the state of handling one DHCPv6 message.
type exchange6 struct {
	transaction
	m    *dhcpv6.Message
	send func(*dhcpv6.Message)
}

// duid identifies the server. It depends only on the subnet, so the next controller answers RENEW after a failover.
func (e *Engine) duid() *dhcpv6.DUIDUUID {
	sum := sha256.Sum256([]byte("roost " + e.config.Subnets[0].Prefix.String()))
	// Version 8 (RFC 9562).
	sum[6] = sum[6]&0x0f | 0x80
	sum[8] = sum[8]&0x3f | 0x80
	return &dhcpv6.DUIDUUID{UUID: [16]byte(sum[:16])}
}

// answer6 handles a message from the on-link machine with the given MAC address (RFC 8415 §18.3). send is called at
// most once, possibly later and from another goroutine.
func (e *Engine) answer6(now time.Time, m *dhcpv6.Message, mac net.HardwareAddr, send func(*dhcpv6.Message)) error {
	if m.Options.ClientID() == nil || m.Options.OneIANA() == nil {
		return errors.New("message has no client identifier or requests no address")
	}
	x := &exchange6{m: m, send: send, transaction: transaction{
		Engine: e, now: now, key: lease.Key(mac), client: client6(m, mac, e.config.Interface),
		subnet: &e.config.Subnets[0],
	}}
	switch kind, server := m.MessageType, m.Options.ServerID(); {
	case !x.served():
	case server == nil && kind == dhcpv6.MessageTypeSolicit:
		x.observe(Discovered)
		if x.decide() {
			x.allocate(maxInUse, x.advertise)
		}
	case server == nil && kind == dhcpv6.MessageTypeRebind:
		if x.config.Authority() == Authoritative || x.leased().IsValid() { // else it is from a foreign server
			x.allocate(maxInUse, x.bind)
		}
	case !e.duid().Equal(server): // for another server; an offer expires by itself
	case kind == dhcpv6.MessageTypeRequest && x.decide(), kind == dhcpv6.MessageTypeRenew:
		x.allocate(maxInUse, x.bind)
	case kind == dhcpv6.MessageTypeDecline:
		if x.config.Leases.Decline(now, x.subnet.Range, x.client.Address, x.key) {
			x.observe(Declined)
		}
		fallthrough
	case kind == dhcpv6.MessageTypeRelease:
		// The lease remains until it expires. Firmware runs two clients, which share the machine's address, and one
		// releases it before the other starts its download.
		send(x.reply(dhcpv6.MessageTypeReply, &dhcpv6.OptStatusCode{StatusCode: iana.StatusSuccess}))
	}
	return nil
}

// client6 describes the sender of m. The initrd sends a user class, because a vendor class needs an enterprise number.
func client6(m *dhcpv6.Message, mac net.HardwareAddr, iface string) Client {
	c := Client{Interface: iface, MAC: mac, Address: address6(m)}
	user := func(class string) bool {
		return slices.ContainsFunc(m.Options.UserClasses(), func(b []byte) bool { return string(b) == class })
	}
	if user(classRoost) {
		c.Class = classRoost
	} else if classes := m.Options.VendorClass(enterpriseUEFI); len(classes) > 0 {
		c.Class = string(classes[0])
	}
	if types := m.Options.ArchTypes(); len(types) > 0 {
		c.Arch = types[0]
		c.HasArch = true
	}
	if id, ok := m.Options.ClientID().(*dhcpv6.DUIDUUID); ok {
		c.UUID = formatUUID(id.UUID[:])
	}
	c.Method = method(c, user("iPXE"))
	return c
}

// address6 returns the address that a message requests or offers, or zero.
func address6(m *dhcpv6.Message) (a netip.Addr) {
	if ia := m.Options.OneIANA(); ia != nil && ia.Options.OneAddress() != nil {
		a, _ = netip.AddrFromSlice(ia.Options.OneAddress().IPv6Addr)
	}
	return a
}

// allocate selects the client's address and calls done. It quarantines addresses that other machines use.
func (x *exchange6) allocate(tries int, done func()) {
	got, ok := x.config.Leases.Offer(x.now, x.subnet.Range, x.key, x.client.Address)
	if !ok {
		x.observe(Exhausted)
		return
	}
	x.client.Address = got
	if l, _ := x.config.Leases.Known(x.subnet.Range, x.key); x.config.InUse == nil || l.State == lease.Bound {
		done()
		return
	}
	x.config.InUse(x.client.MAC, got, func(by string) {
		if by == "" {
			done()
			return
		}
		x.config.Leases.Decline(x.now, x.subnet.Range, got, x.key)
		x.config.Observe(Declined, x.client, fmt.Sprintf("%s is in use by %s", got, by))
		if tries > 1 {
			x.allocate(tries-1, done)
		}
	})
}

func (x *exchange6) advertise() {
	options := append(x.bootOptions(), x.association())
	if x.client.Method != "" { // the highest preference ends the wait for other servers
		options = append(options, &dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionPreference, OptionData: []byte{255}})
	}
	x.observe(Offering)
	x.send(x.reply(dhcpv6.MessageTypeAdvertise, options...))
}

// bind replies once the lease is durable. After an error the client gets no reply, and retries.
func (x *exchange6) bind() {
	ia := x.association()
	if old := address6(x.m); old.IsValid() && old != x.client.Address && x.m.MessageType != dhcpv6.MessageTypeRequest {
		ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: old.AsSlice()}) // a lifetime of zero withdraws it
	}
	bound := lease.Lease{Address: x.client.Address, Key: x.key, Until: x.now.Add(x.length())}
	_ = x.config.Leases.Bind(x.now, x.subnet.Range, bound, func(err error) {
		if err == nil {
			x.observe(Acked)
			x.send(x.reply(dhcpv6.MessageTypeReply, append(x.bootOptions(), ia)...))
		}
	})
}

// association returns the client's first identity association with its address. A machine gets only one address.
func (x *exchange6) association() *dhcpv6.OptIANA {
	life := x.length()
	ia := &dhcpv6.OptIANA{IaId: x.m.Options.OneIANA().IaId, T1: life / 2, T2: life / 5 * 4}
	ia.Options.Add(&dhcpv6.OptIAAddress{
		IPv6Addr: x.client.Address.AsSlice(), PreferredLifetime: life, ValidLifetime: life,
	})
	return ia
}

// bootOptions returns the boot file URL (RFC 5970) and the class that the client expects with it.
func (x *exchange6) bootOptions() []dhcpv6.Option {
	if x.boot.File == "" {
		return nil
	}
	url := dhcpv6.OptBootFileURL(x.boot.File)
	switch x.client.Method {
	case Initrd:
		return []dhcpv6.Option{url, &dhcpv6.OptUserClass{UserClasses: [][]byte{[]byte(classRoost)}}}
	case HTTP:
		return []dhcpv6.Option{url, vendorClass6(classHTTP)}
	case UEFI, BIOS: // with the class PXEClient, EDK2 would request the URL again on port 4011
		url = dhcpv6.OptBootFileURL(fmt.Sprintf("tftp://[%s]/%s", x.config.Server, x.boot.File))
	}
	return []dhcpv6.Option{url}
}

func vendorClass6(class string) dhcpv6.Option {
	return &dhcpv6.OptVendorClass{EnterpriseNumber: enterpriseUEFI, Data: [][]byte{[]byte(class)}}
}

// reply puts the identifiers last, because EDK2 reads past the ends of the URL and of the identity association.
func (x *exchange6) reply(kind dhcpv6.MessageType, options ...dhcpv6.Option) *dhcpv6.Message {
	options = append(options, dhcpv6.OptClientID(x.m.Options.ClientID()), dhcpv6.OptServerID(x.duid()))
	return &dhcpv6.Message{
		MessageType: kind, TransactionID: x.m.TransactionID, Options: dhcpv6.MessageOptions{Options: options},
	}
}
